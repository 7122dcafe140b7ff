//go:build linux

package kernel

import "net/netip"

// Silence drops all traffic between a machine and the other machines, including RPC, until end is called. It replaces
// any partition.
func (n *Network) Silence(m *Machine) (end func()) {
	n.Internet.Partition([]netip.Addr{m.Addr})
	n.Clients.Partition([]netip.Addr{m.Addr})
	return func() {
		n.Internet.Heal()
		n.Clients.Heal()
	}
}
