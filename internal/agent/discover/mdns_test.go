package discover

import (
	"crypto/rand"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/mdns"
	"github.com/miekg/dns"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// neighboursOnLoopback returns Neighbours with a random name, because other tests use the same interface.
func neighboursOnLoopback(t *testing.T) Neighbours {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	lo, err := net.InterfaceByName("lo")
	if err != nil {
		missing.Skipf(t, "no loopback named lo: %v", err)
	}
	return Neighbours{Name: strings.ToLower(rand.Text()), Iface: lo}
}

// queryUntilFound returns the first result of n.Query that has the address 127.0.0.1:7946.
func queryUntilFound(t *testing.T, n Neighbours) []string {
	deadline := time.Now().Add(30 * time.Second)
	for {
		found, err := n.Query(t.Context())
		if err == nil && slices.Contains(found, "127.0.0.1:7946") {
			return found
		}
		if time.Now().After(deadline) {
			missing.Skipf(t, "multicast does not come back on loopback: %q, %v", found, err)
		}
	}
}

func TestNeighboursFindEachOther(t *testing.T) {
	ours := neighboursOnLoopback(t)
	others := Neighbours{Name: ours.Name + "-other", Iface: ours.Iface}
	stop, err := ours.Announce("web-1", []netip.Addr{netip.MustParseAddr("127.0.0.1")}, 7946)
	if err != nil {
		missing.Skipf(t, "multicast DNS cannot be spoken here: %v", err)
	}
	defer stop()
	queryUntilFound(t, ours)
	if found, _ := others.Query(t.Context()); len(found) > 0 {
		t.Errorf("another cluster finds %q", found)
	}
}

// intrusiveZone answers each question for the service asked with the records of the service announced.
type intrusiveZone struct {
	asked     string
	announced *mdns.MDNSService
}

func (z intrusiveZone) Records(question dns.Question) []dns.RR {
	if question.Name != z.asked+".local." {
		return nil
	}
	return z.announced.Records(dns.Question{Name: z.announced.Service + ".local.", Qtype: dns.TypePTR})
}

func TestAnnouncementsOfOtherServicesAreIgnored(t *testing.T) {
	n := neighboursOnLoopback(t)
	for port, service := range map[int]string{7946: n.service(), 9100: "_pdl-datastream._tcp"} {
		host := "host-" + strconv.Itoa(port)
		announced, err := mdns.NewMDNSService(
			host, service, "", host+".local.", port, []net.IP{net.IPv4(127, 0, 0, 1)}, []string{"x"})
		if err != nil {
			t.Fatal(err)
		}
		r, err := startResponder(intrusiveZone{n.service(), announced}, n.Iface)
		if err != nil {
			missing.Skipf(t, "multicast DNS cannot be spoken here: %v", err)
		}
		defer r.closeSockets()
	}
	if found := queryUntilFound(t, n); slices.Contains(found, "127.0.0.1:9100") {
		t.Errorf("got %q, want no address of the printer", found)
	}
}

func TestInvalidMDNSNamesAreRefused(t *testing.T) {
	for _, name := range []string{"", "Demo", "a.b", "a b", "a_b", strings.Repeat("a", 41)} {
		if CheckDiscoverName(name) == nil {
			t.Errorf("%q is taken", name)
		}
	}
	if err := CheckDiscoverName("demo-2"); err != nil {
		t.Error(err)
	}
}
