package memnet

import "net/netip"

// path is one direction between two hosts.
type path struct{ source, destination netip.Addr }

// Block blocks all traffic from one host to another. Datagrams are dropped, including datagrams in transit.
// Stream data waits and arrives after Unblock. The opposite direction stays open, but a dial needs both
// directions.
func (n *Network) Block(from, to netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.blockedPaths[path{from.Unmap(), to.Unmap()}] = true
}

// BlockUDP drops the datagrams from one host to another. It does not affect streams.
func (n *Network) BlockUDP(from, to netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.blockedUDP[path{from.Unmap(), to.Unmap()}] = true
}

// Unblock ends a Block and a BlockUDP in this direction.
func (n *Network) Unblock(from, to netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.blockedPaths, path{from.Unmap(), to.Unmap()})
	delete(n.blockedUDP, path{from.Unmap(), to.Unmap()})
	n.resumeLocked()
}

// Partition splits the network, so that hosts reach each other only within a group. All unlisted hosts form
// one further group. Streams between groups stall, as with Block. A later call replaces the partition.
func (n *Network) Partition(groups ...[]netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.groups = make(map[netip.Addr]int)
	for i, group := range groups {
		for _, addr := range group {
			n.groups[addr.Unmap()] = i + 1 // group 0 contains the unlisted hosts
		}
	}
	n.resumeLocked()
}

// Heal ends a Partition. It does not undo Block or BlockUDP.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.groups = nil
	n.resumeLocked()
}

// CutStreams immediately resets both ends of every stream between two hosts.
func (n *Network) CutStreams(a, b netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	a, b = a.Unmap(), b.Unmap()
	for _, way := range []path{{a, b}, {b, a}} {
		if h := n.hosts[way.source]; h != nil {
			for c := range h.conns {
				if c.remoteAddr.Addr() == way.destination {
					c.markResetLocked()
				}
			}
		}
	}
}

func (n *Network) isOpenLocked(from, to netip.Addr) bool {
	return !n.blockedPaths[path{from, to}] && n.groups[from] == n.groups[to]
}

func (n *Network) isUDPOpenLocked(from, to netip.Addr) bool {
	return n.isOpenLocked(from, to) && !n.blockedUDP[path{from, to}]
}

// resumeLocked retries stalled streams and blocked dials after the rules have changed.
func (n *Network) resumeLocked() {
	waiting := n.stalledPipes
	n.stalledPipes = nil
	for _, p := range waiting {
		p.resumeLocked()
	}
	n.dialCond.Broadcast()
}
