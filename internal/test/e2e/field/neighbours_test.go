package field

import "testing"

// At boot, a wireless interface may appear after the agent has started.
func TestNeighboursMeetOnAnInterfaceThatComesLater(t *testing.T) {
	skipIfShort(t)
	f := newField(t, "b")
	a, b := f.add("a", "203.0.113.1/24"), f.add("b", "203.0.113.2/24")
	byMDNS := []string{"--discover", "field", "--mdns-iface", "wlan0"}
	f.start(a, a.gossipAddr(), byMDNS...)
	f.start(b, b.gossipAddr(), byMDNS...)
	for _, h := range f.hosts {
		f.ip(h, "link add link eth0 name wlan0 type macvlan mode bridge", "link set wlan0 up multicast on")
	}
	f.ip(a, "addr add 198.51.100.1/24 dev wlan0")
	f.ip(b, "addr add 198.51.100.2/24 dev wlan0")
	f.awaitAlive()
}
