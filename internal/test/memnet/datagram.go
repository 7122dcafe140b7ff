package memnet

import (
	"bytes"
	"net/netip"
	"time"
)

// Datagram is a UDP datagram with its addresses.
type Datagram struct {
	From, To netip.AddrPort
	Data     []byte
	SentAt   time.Time // send time; Inject ignores it
}

// clone returns a datagram that shares no bytes with d.
func (d Datagram) clone() Datagram {
	d.Data = bytes.Clone(d.Data)
	return d
}

// Tap registers a function that receives a copy of every datagram that a host sends, in order, before loss
// and rules apply. record is never called concurrently. It may change rules and call Inject, but must not
// send from a host. It does not receive injected datagrams.
func (n *Network) Tap(record func(Datagram)) {
	n.tapMu.Lock()
	defer n.tapMu.Unlock()
	n.taps = append(n.taps, record)
}

// Inject delivers a datagram immediately, with any source address. No rule, loss, delay or Hold applies. It
// reports whether a socket has accepted the datagram.
func (n *Network) Inject(d Datagram) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.deliverLocked(d.clone())
}

// Hold makes the network store arriving datagrams instead of delivering them, until Release.
func (n *Network) Hold() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isHolding = true
}

// TakeHeld removes and returns the datagrams that Hold has stored, in order of arrival. Hold stays active. Use
// Inject to deliver them in any order.
func (n *Network) TakeHeld() []Datagram {
	n.mu.Lock()
	defer n.mu.Unlock()
	taken := n.heldDatagrams
	n.heldDatagrams = nil
	return taken
}

// Release ends Hold and delivers the stored datagrams in order. It drops datagrams whose path is now blocked.
func (n *Network) Release() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isHolding = false
	held := n.heldDatagrams
	n.heldDatagrams = nil
	for _, d := range held {
		n.arriveLocked(d)
	}
}

// transmit sends a datagram from a host. The network takes ownership of d.Data.
func (n *Network) transmit(d Datagram) {
	n.tapMu.Lock()
	for _, tap := range n.taps {
		tap(d.clone())
	}
	n.mu.Lock()
	n.tapMu.Unlock() // after mu is locked, so that taps see the true send order
	defer n.mu.Unlock()
	n.traffic.Datagrams++
	n.traffic.Bytes += uint64(len(d.Data))
	if n.isClosed || !n.isUDPOpenLocked(d.From.Addr(), d.To.Addr()) || n.chanceLocked(n.loss) {
		return
	}
	copies := 1
	if n.chanceLocked(n.duplicate) {
		copies = 2
	}
	for range copies {
		n.scheduleArrivalLocked(n.arrivalLocked(), func() { n.arriveLocked(d) })
	}
}

func (n *Network) arriveLocked(d Datagram) {
	switch {
	case !n.isUDPOpenLocked(d.From.Addr(), d.To.Addr()):
	case n.isHolding:
		n.heldDatagrams = append(n.heldDatagrams, d.clone())
	default:
		n.deliverLocked(d)
	}
}

// deliverLocked queues d at its destination socket. It returns false if there is no such socket or its queue
// is full.
func (n *Network) deliverLocked(d Datagram) bool {
	h := n.hosts[d.To.Addr().Unmap()]
	if h == nil {
		return false
	}
	socket := h.packets[d.To.Port()]
	return socket != nil && socket.enqueueLocked(d)
}
