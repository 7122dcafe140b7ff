package health

import (
	"net/netip"
	"testing"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

func TestHostsWithoutACommonFamilyAreRecognised(t *testing.T) {
	at := func(addresses ...string) *guard.Peer {
		p := new(guard.Peer)
		for _, address := range addresses {
			p.Record.Endpoints = append(p.Record.Endpoints, netip.MustParseAddrPort(address))
		}
		return p
	}
	const four, six = "203.0.113.1:7946", "[2001:db8::1]:7946"
	for _, row := range []struct {
		own    *guard.Peer
		others []*guard.Peer
		want   bool
	}{
		{at(four), []*guard.Peer{at(six), at(six)}, false},
		{at(six), []*guard.Peer{at(four)}, false},
		{at(four), []*guard.Peer{at(six), at(six, four)}, true},
		{at(six, four), []*guard.Peer{at(four)}, true},
	} {
		if got := hasCommonAddressFamily(row.own, row.others); got != row.want {
			t.Errorf("%v and %d others: got %t", row.own.Record.Endpoints, len(row.others), got)
		}
	}
}
