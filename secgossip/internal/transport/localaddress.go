package transport

import "net/netip"

// A host with several addresses sends to each peer from the address at which that peer has reached it. Only
// authenticated datagrams select that address.

// multihomedConn is a PacketConn that reports and selects local addresses, such as sockets.PacketConn.
type multihomedConn interface {
	ReadWithLocal(b []byte) (n int, from netip.AddrPort, local netip.Addr, err error)
	WriteFromLocal(b []byte, local netip.Addr, to netip.AddrPort) error
}

// arrival holds the source address and the local address of a received datagram.
type arrival struct {
	source    netip.AddrPort
	localAddr netip.Addr // zero if the socket does not report it
}

// readDatagram reads the next datagram into buffer.
func (t *Transport) readDatagram(buffer []byte) (n int, ends arrival, err error) {
	if conn, ok := t.packets.(multihomedConn); ok {
		n, ends.source, ends.localAddr, err = conn.ReadWithLocal(buffer)
	} else {
		n, ends.source, err = t.packets.ReadFromUDPAddrPort(buffer)
	}
	return n, ends, err
}

// recordArrival stores the local address that has received an authenticated datagram of the peer.
func (s *session) recordArrival(ends arrival) {
	from := netip.AddrPortFrom(ends.source.Addr().Unmap(), ends.source.Port())
	if last := s.arrival.Load(); ends.localAddr.IsValid() && (last == nil || *last != arrival{from, ends.localAddr}) {
		s.arrival.Store(&arrival{from, ends.localAddr})
	}
}

// writeDatagram sends a datagram to an endpoint of a peer. If the peer's last datagram came from that
// endpoint, the source is the address that received it. Otherwise the kernel chooses the source.
func (t *Transport) writeDatagram(p *session, datagram []byte, to netip.AddrPort) error {
	if last := p.arrival.Load(); last != nil && last.source == to {
		if conn, ok := t.packets.(multihomedConn); ok && conn.WriteFromLocal(datagram, last.localAddr, to) == nil {
			return nil
		}
		// A floating or temporary address may have left this host.
		p.arrival.CompareAndSwap(last, nil)
	}
	_, err := t.packets.WriteToUDPAddrPort(datagram, to)
	return err
}
