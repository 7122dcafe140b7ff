// Package sockets opens sockets that work on the networks that hosts have: with one family of
// addresses or both, and across tunnels.
package sockets

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"
)

// Listen opens a TCP socket. 0.0.0.0 means IPv4 alone; [::] means both families, or IPv4 if the
// kernel has no IPv6.
func Listen(at netip.AddrPort) (net.Listener, error) {
	config := net.ListenConfig{Control: limitSegments}
	config.SetMultipathTCP(false) // older kernels refuse the limit on such sockets
	return open(at, func(family, address string) (net.Listener, error) {
		return config.Listen(context.Background(), "tcp"+family, address)
	})
}

// ListenPacket opens a UDP socket, with the same meaning of 0.0.0.0 and [::].
func ListenPacket(at netip.AddrPort) (*net.UDPConn, error) {
	return open(at, func(family, address string) (*net.UDPConn, error) {
		conn, err := new(net.ListenConfig).ListenPacket(context.Background(), "udp"+family, address)
		if err != nil {
			return nil, err
		}
		return conn.(*net.UDPConn), nil
	})
}

// open calls listen with a family, "4" or "" for the one of the address or both.
func open[Socket any](at netip.AddrPort, listen func(family, address string) (Socket, error)) (Socket, error) {
	if at.Addr().Is4() { // without the 4, Go would also open IPv6 for 0.0.0.0
		return listen("4", at.String())
	}
	socket, err := listen("", at.String())
	if at.Addr().IsUnspecified() && errors.Is(err, syscall.EAFNOSUPPORT) {
		return listen("4", netip.AddrPortFrom(netip.IPv4Unspecified(), at.Port()).String())
	}
	return socket, err
}

// Dial opens a connection, as net.Dialer does.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return (&net.Dialer{Control: limitSegments}).DialContext(ctx, network, address)
}

// dialAttemptTimeout is how long a TCP connection may take before it is tried in another way.
const dialAttemptTimeout = time.Second

// DialFrom opens a TCP connection. If the system's choice of this host's address gets no answer, it tries from another
// one: a firewall may know the host by that alone, such as a floating address. An unspecified address is none.
func DialFrom(ctx context.Context, from netip.Addr, to netip.AddrPort) (net.Conn, error) {
	if from.IsValid() && !from.IsUnspecified() && from.Is4() == to.Addr().Unmap().Is4() {
		for _, local := range []net.Addr{nil, net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0))} {
			dialer := net.Dialer{Control: limitSegments, Timeout: dialAttemptTimeout, LocalAddr: local}
			conn, err := dialer.DialContext(ctx, "tcp", to.String())
			if err == nil || ctx.Err() != nil || local != nil && errors.Is(err, syscall.ECONNREFUSED) {
				return conn, err
			}
		}
	}
	return Dial(ctx, "tcp", to.String())
}
