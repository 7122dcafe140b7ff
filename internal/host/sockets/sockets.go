// Package sockets opens TCP and UDP sockets that work on IPv4-only, IPv6-only and dual-stack hosts. It limits
// the TCP segment size, so that connections also work through tunnels with a small MTU. On a far link,
// [GatherWrites] saves packets.
package sockets

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"
)

// Listen opens a TCP listener. The address 0.0.0.0 means IPv4 only. The address [::] means both families, or
// IPv4 if the kernel has no IPv6.
func Listen(addr netip.AddrPort) (net.Listener, error) {
	config := net.ListenConfig{Control: limitSegments}
	config.SetMultipathTCP(false) // older kernels reject TCP_MAXSEG on multipath sockets
	return listenWithIPv4Fallback(addr, func(family, address string) (net.Listener, error) {
		return config.Listen(context.Background(), "tcp"+family, address)
	})
}

// listenWithIPv4Fallback calls listen with the suffix for the network name: "4" for IPv4, or "" to let the address
// decide. If the kernel has no IPv6, it falls back from [::] to 0.0.0.0.
func listenWithIPv4Fallback[Socket any](
	addr netip.AddrPort, listen func(family, address string) (Socket, error),
) (Socket, error) {
	if addr.Addr().Is4() { // without "4", Go would also listen on IPv6 for 0.0.0.0
		return listen("4", addr.String())
	}
	socket, err := listen("", addr.String())
	if addr.Addr().IsUnspecified() && errors.Is(err, syscall.EAFNOSUPPORT) {
		return listen("4", netip.AddrPortFrom(netip.IPv4Unspecified(), addr.Port()).String())
	}
	return socket, err
}

// Dial is like net.Dialer.DialContext, but limits the TCP segment size.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return (&net.Dialer{Control: limitSegments}).DialContext(ctx, network, address)
}

// dialAttemptTimeout limits each of the first two attempts of DialFrom.
const dialAttemptTimeout = time.Second

// DialFrom opens a TCP connection in up to three attempts. The first attempt uses the default source address. The
// second uses the given source address, because a firewall may allow only that address, such as a floating IP. The
// last is a plain Dial without dialAttemptTimeout. If the given source address is unspecified or belongs to the
// other address family, DialFrom only calls Dial.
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

// InterfaceAddrs is like net.InterfaceAddrs. If Linux refuses netlink sockets, it still returns the IPv4 addresses,
// each as a network with one address.
func InterfaceAddrs() ([]net.Addr, error) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		if some := listAddrsByIoctl(); len(some) > 0 {
			return some, nil
		}
	}
	return all, err
}
