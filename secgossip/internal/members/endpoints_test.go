package members

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestPublicAddressesThatAreNotAdvertisedAreListed(t *testing.T) {
	for name, test := range map[string]struct{ bind, advertised, own, want string }{
		"a move":                {"", "203.0.113.2", "203.0.113.22 10.0.0.2", "[203.0.113.22:7946]"},
		"no move":               {"", "203.0.113.2", "203.0.113.22 203.0.113.2", "[]"},
		"a private network":     {"", "10.0.0.2", "10.0.0.2 203.0.113.2", "[203.0.113.2:7946]"},
		"NAT":                   {"", "203.0.113.2", "10.0.0.2 100.64.0.2", "[]"},
		"both families":         {"", "203.0.113.2", "2001:db8::2 2001:db8::3 203.0.113.22", "[203.0.113.22:7946 [2001:db8::2]:7946]"},
		"a bound address":       {"10.0.0.2:0", "10.0.0.2", "10.0.0.2 203.0.113.2", "[]"},
		"a cluster on loopback": {"", "127.0.0.1", "127.0.0.1 203.0.113.2", "[]"},
	} {
		r, _, _ := newTestRecord(t, test.bind, strings.Fields(test.own)...)
		r.config.Advertise = []netip.AddrPort{netip.AddrPortFrom(netip.MustParseAddr(test.advertised), 7946)}
		openLocalRecord(t, r)
		if got := fmt.Sprint(r.ListUnadvertised()); got != test.want {
			t.Errorf("%s: got %s, expected %s", name, got, test.want)
		}
	}
}

// A member that restarts has only the saved record to find a host that has moved.
func TestRecordAddsOnlyTheAddressThatReplacesAPublicOne(t *testing.T) {
	for advertised, want := range map[string]string{
		"203.0.113.2:7946":  "[203.0.113.2:7946 203.0.113.22:7946 10.0.0.2:7946]",
		"203.0.113.22:7946": "[203.0.113.22:7946]",
		"10.0.0.2:7946":     "[10.0.0.2:7946]",
	} {
		r, _, _ := newTestRecord(t, "", "203.0.113.22", "10.0.0.2", "2001:db8::2")
		r.config.Advertise = []netip.AddrPort{netip.MustParseAddrPort(advertised)}
		openLocalRecord(t, r)
		if got := fmt.Sprint(r.Endpoints()); got != want {
			t.Errorf("with %s: got %s, expected %s", advertised, got, want)
		}
	}
}
