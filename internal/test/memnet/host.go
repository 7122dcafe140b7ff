package memnet

import (
	"net"
	"net/netip"
	"os"
	"syscall"
)

// The IANA range of ephemeral ports.
const (
	firstPort = 49152
	lastPort  = 65535
)

// Host is a simulated machine with one IP address. It opens sockets like package net, until Kill.
type Host struct {
	net       *Network
	addr      netip.Addr
	isKilled  bool
	packets   map[uint16]*packetConn
	listeners map[uint16]*listener
	conns     map[*conn]bool // connections that this host has not closed
	nextPort  uint16
}

func newHost(n *Network, addr netip.Addr) *Host {
	return &Host{
		net:       n,
		addr:      addr,
		packets:   make(map[uint16]*packetConn),
		listeners: make(map[uint16]*listener),
		conns:     make(map[*conn]bool),
		nextPort:  firstPort,
	}
}

// Addr returns the host's address.
func (h *Host) Addr() netip.Addr { return h.addr }

// Kill simulates a crash. It closes all sockets of the host and discards unsent data. Its peers see a
// connection reset as soon as their path is open. The Host cannot open sockets afterwards. To simulate a
// restart, get a new Host from Network.Host.
func (h *Host) Kill() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.isKilled {
		return
	}
	h.isKilled = true
	delete(h.net.hosts, h.addr)
	h.closeSocketsLocked(func(c *conn) { c.abortLocked() })
	h.net.dialCond.Broadcast()
}

// closeSocketsLocked closes all sockets of the host. It calls end to close each connection.
func (h *Host) closeSocketsLocked(end func(*conn)) {
	for _, c := range h.packets {
		c.closeLocked()
	}
	for _, l := range h.listeners {
		l.closeLocked()
	}
	for c := range h.conns {
		end(c)
	}
}

func (h *Host) isGoneLocked() bool { return h.isKilled || h.net.isClosed }

// bindLocked validates the address of a new socket, and selects a port if the port is 0.
func (h *Host) bindLocked(addr netip.AddrPort, taken func(port uint16) bool) (netip.AddrPort, error) {
	if h.isGoneLocked() {
		return netip.AddrPort{}, net.ErrClosed
	}
	ip := addr.Addr().Unmap()
	switch {
	case !ip.IsValid():
		ip = h.addr
	case ip != h.addr && !ip.IsUnspecified():
		return netip.AddrPort{}, os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)
	}
	port := addr.Port()
	if port == 0 {
		port = h.freePortLocked()
	}
	if port == 0 || taken(port) {
		return netip.AddrPort{}, os.NewSyscallError("bind", syscall.EADDRINUSE)
	}
	return netip.AddrPortFrom(ip, port), nil
}

// freePortLocked returns a port that is free for both UDP and TCP, because an agent uses one port for both.
// It returns 0 if no port is free.
func (h *Host) freePortLocked() uint16 {
	for range lastPort - firstPort + 1 {
		port := h.nextPort
		h.nextPort++
		if h.nextPort < firstPort { // the uint16 has wrapped to 0
			h.nextPort = firstPort
		}
		if h.packets[port] == nil && h.listeners[port] == nil {
			return port
		}
	}
	return 0
}
