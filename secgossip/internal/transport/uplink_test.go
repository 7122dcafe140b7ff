package transport

import (
	"net/netip"
	"testing"
)

// routedNetwork has a VPN for 10.0.0.0/8, and an uplink for all other addresses.
type routedNetwork struct {
	Network
	uplink  netip.Addr
	lookups int
}

func (n *routedNetwork) findSource(to netip.AddrPort) netip.Addr {
	n.lookups++
	if to.Addr().As4()[0] == 10 {
		return netip.MustParseAddr("10.0.0.1")
	}
	return n.uplink
}

func TestOnlyPrivateEndpointsOnAPublicUplinkAreSkipped(t *testing.T) {
	for _, test := range []struct {
		uplink, reached, endpoint string
		want                      bool
	}{
		{"192.0.2.1", "203.0.113.7:1", "172.17.0.1:1", true},
		{"192.0.2.1", "203.0.113.7:1", "10.0.0.7:1", false},
		{"192.0.2.1", "203.0.113.7:1", "203.0.113.8:1", false},
		{"192.0.2.1", "172.16.0.7:1", "172.17.0.1:1", false},
		{"192.0.2.1", "100.64.0.7:1", "172.17.0.1:1", false},
		{"100.64.0.1", "203.0.113.7:1", "172.17.0.1:1", false},

		// After a restart, an absent peer has not been reached.
		{"192.0.2.1", "", "172.17.0.1:1", true},
		{"192.0.2.1", "", "10.0.0.7:1", false},
		{"192.168.7.2", "", "172.17.0.1:1", false},
	} {
		var cache routeCache
		network := &routedNetwork{uplink: netip.MustParseAddr(test.uplink)}
		endpoint := netip.MustParseAddrPort(test.endpoint)
		var reached *netip.AddrPort
		if test.reached != "" {
			reached = new(netip.MustParseAddrPort(test.reached))
		}
		for range 2 {
			if got := cache.leavesByUplink(network, endpoint, reached); got != test.want || network.lookups > 2 {
				t.Errorf("%+v: got %t after %d lookups", test, got, network.lookups)
			}
		}
	}
}
