package members

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// endpointRoster is a roster of nodes with one endpoint each.
type endpointRoster struct {
	roster
	endpoints map[pki.Name]netip.AddrPort
}

func (k endpointRoster) ValidPeers() (all []*guard.Peer) {
	for name, at := range k.endpoints {
		p := &guard.Peer{Name: name}
		p.Record.Endpoints = []netip.AddrPort{at}
		all = append(all, p)
	}
	return all
}

func TestUnknownEndpointsAreTriedFirst(t *testing.T) {
	own, member, other := netip.MustParseAddrPort("203.0.113.1:7946"), netip.MustParseAddrPort("203.0.113.2:7946"), netip.MustParseAddrPort("203.0.113.3:7946")
	d := new(Detector)
	d.config = &Config{Self: newTestSelf("a"), Roster: endpointRoster{endpoints: map[pki.Name]netip.AddrPort{"a": own, "b": member}}}
	if got, want := d.sortUnknownFirst([]netip.AddrPort{own, member, other}), []netip.AddrPort{other, member, own}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
