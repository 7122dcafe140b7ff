//go:build !linux

package sockets

import (
	"net"
	"net/netip"
)

// On this system, the kernel chooses the source address of each datagram.

func reportDestinations(*net.UDPConn) error { return nil }

func parseDestination([]byte) netip.Addr { return netip.Addr{} }

func encodeSource(netip.Addr) []byte { return nil }
