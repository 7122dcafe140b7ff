//go:build !linux

package sockets

import (
	"net"
	"net/netip"
	"syscall"
)

// limitSegments does nothing on this system. Agents run on Linux, and their limit applies to both ends of a connection.
func limitSegments(_, _ string, _ syscall.RawConn) error { return nil }

// readSendState returns false, so GatherWrites relies on its own measurement.
func readSendState(*net.TCPConn) (state sendState, isKnown bool) { return sendState{}, false }

// listAddrsByIoctl returns nil, because only Linux needs netlink.
func listAddrsByIoctl() []net.Addr { return nil }

// On this system, the kernel chooses the source address of each datagram.

func reportDestinations(*net.UDPConn) error { return nil }

func parseDestination([]byte) netip.Addr { return netip.Addr{} }

func encodeSource(netip.Addr) []byte { return nil }
