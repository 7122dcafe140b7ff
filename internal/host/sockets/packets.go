package sockets

import (
	"context"
	"net"
	"net/netip"
)

// PacketConn is a UDP socket that can answer from the address that received a datagram. On a host with several
// addresses, the kernel may choose another source address. Stateful firewalls and NAT drop such an answer.
type PacketConn struct {
	*net.UDPConn
	control [64]byte // room for one control message with an IPv6 address
}

// ListenPacket opens a UDP socket. 0.0.0.0 and [::] have the same meaning as for Listen.
func ListenPacket(addr netip.AddrPort) (*PacketConn, error) {
	conn, err := listenWithIPv4Fallback(addr, func(family, address string) (net.PacketConn, error) {
		return new(net.ListenConfig).ListenPacket(context.Background(), "udp"+family, address)
	})
	if err != nil {
		return nil, err
	}
	c := &PacketConn{UDPConn: conn.(*net.UDPConn)}
	if addr.Addr().IsUnspecified() {
		if err := reportDestinations(c.UDPConn); err != nil {
			c.Close()
			return nil, err
		}
	}
	return c, nil
}

// ReadWithLocal reads a datagram, and returns its sender and the local address that received it. local is the zero
// address if the socket is bound to one address, or if the system does not report it. Calls must not run concurrently.
func (c *PacketConn) ReadWithLocal(b []byte) (n int, from netip.AddrPort, local netip.Addr, err error) {
	n, size, _, from, err := c.ReadMsgUDPAddrPort(b, c.control[:])
	if err != nil {
		return 0, from, local, err
	}
	return n, from, parseDestination(c.control[:size]), nil
}

// WriteFromLocal sends a datagram with the source address local. It fails if the host does not have that address.
func (c *PacketConn) WriteFromLocal(b []byte, local netip.Addr, to netip.AddrPort) error {
	_, _, err := c.WriteMsgUDPAddrPort(b, encodeSource(local), to)
	return err
}
