package sockets

import (
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

// reportDestinations makes the kernel report the destination address of each received datagram. See
// IP_PKTINFO in ip(7) and IPV6_RECVPKTINFO in RFC 3542, section 6. A dual-stack socket reports IPv4 addresses
// in mapped form.
func reportDestinations(conn *net.UDPConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Control(func(fd uintptr) {
		// If the socket has neither option, the kernel chooses all source addresses.
		if unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, 1) != nil {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_PKTINFO, 1)
		}
	})
}

// parseDestination returns the destination address in a control message, or the zero address.
func parseDestination(control []byte) netip.Addr {
	if len(control) < unix.SizeofCmsghdr {
		return netip.Addr{}
	}
	header, data, _, err := unix.ParseOneSocketControlMessage(control)
	switch {
	case err != nil:
	case header.Level == unix.IPPROTO_IP && header.Type == unix.IP_PKTINFO && len(data) >= unix.SizeofInet4Pktinfo:
		return netip.AddrFrom4([4]byte(data[4:])) // ipi_spec_dst
	case header.Level == unix.IPPROTO_IPV6 && header.Type == unix.IPV6_PKTINFO && len(data) >= unix.SizeofInet6Pktinfo:
		return netip.AddrFrom16([16]byte(data)).Unmap() // ipi6_addr
	}
	return netip.Addr{}
}

// encodeSource returns the control message that sets the source address of a datagram. It names no interface,
// so the routing table still chooses the interface.
func encodeSource(source netip.Addr) []byte {
	if source.Is4() {
		return unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: source.As4()})
	}
	return unix.PktInfo6(&unix.Inet6Pktinfo{Addr: source.As16()})
}
