package sockets

import "syscall"

// maxSegment is the maximum TCP segment size in both directions, in bytes. It is the minimum IPv6 MTU of
// 1,280 (RFC 8200, section 5) minus 40 for the IPv6 header and 20 for the TCP header.
//
// The limit avoids path MTU black holes. If a tunnel has a smaller MTU and a firewall drops ICMP, every
// full-size packet is lost. The first flight of a TLS handshake with post-quantum keys already contains such
// a packet.
const maxSegment = 1220

// limitSegments sets TCP_MAXSEG; see tcp(7). The value is advertised to the peer, so it is enough to set it
// on one end.
func limitSegments(_, _ string, conn syscall.RawConn) error {
	return conn.Control(func(fd uintptr) {
		// Ignore the error, because non-TCP sockets reject the option and TCP usually works without it.
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, maxSegment)
	})
}
