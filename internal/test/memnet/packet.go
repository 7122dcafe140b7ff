package memnet

import (
	"bytes"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// PacketConn is the part of *net.UDPConn that a transport needs. It is an alias, so that another package can
// declare the same type without importing this package.
type PacketConn = interface {
	ReadFromUDPAddrPort(b []byte) (n int, from netip.AddrPort, err error)
	WriteToUDPAddrPort(b []byte, to netip.AddrPort) (n int, err error)
	LocalAddr() net.Addr
	Close() error
}

const (
	// maxQueuedDatagrams is the maximum number of datagrams that wait in a socket. The default buffer of Linux, 208
	// KiB, holds about as many gossip datagrams.
	maxQueuedDatagrams = 256
	// maxDatagram is the largest UDP payload in IPv4: 65,535 bytes minus 28 bytes of headers.
	maxDatagram = 65507
)

// packetConn is a bound UDP socket.
type packetConn struct {
	host      *Host
	addr      netip.AddrPort // bind address; may be unspecified
	queue     []Datagram
	isClosed  bool
	queueCond *sync.Cond
}

// ListenPacket opens a UDP socket. The address must be the host's address, unspecified or zero. Port 0
// selects a free port.
func (h *Host) ListenPacket(addr netip.AddrPort) (PacketConn, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	bound, err := h.bindLocked(addr, func(port uint16) bool { return h.packets[port] != nil })
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "udp", Addr: net.UDPAddrFromAddrPort(addr), Err: err}
	}
	c := &packetConn{host: h, addr: bound, queueCond: sync.NewCond(&h.net.mu)}
	h.packets[bound.Port()] = c
	return c, nil
}

// enqueueLocked queues d. If the queue is full, it drops d like a kernel and returns false.
func (c *packetConn) enqueueLocked(d Datagram) bool {
	if len(c.queue) >= maxQueuedDatagrams {
		return false
	}
	c.queue = append(c.queue, d)
	c.queueCond.Signal()
	return true
}

// ReadFromUDPAddrPort waits for a datagram. It truncates a datagram that is longer than b.
func (c *packetConn) ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error) {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	for len(c.queue) == 0 && !c.isClosed {
		c.queueCond.Wait()
	}
	if c.isClosed {
		return 0, netip.AddrPort{}, c.errorOf("read", nil, net.ErrClosed)
	}
	d := c.queue[0]
	c.queue = c.queue[1:]
	return copy(b, d.Data), d.From, nil
}

// WriteToUDPAddrPort sends a datagram. As with a real socket, success does not mean that the datagram
// arrives.
func (c *packetConn) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	if err := c.checkWrite(b, to); err != nil {
		return 0, c.errorOf("write", net.UDPAddrFromAddrPort(to), err)
	}
	c.host.net.transmit(Datagram{
		From:   netip.AddrPortFrom(c.host.addr, c.addr.Port()),
		To:     netip.AddrPortFrom(to.Addr().Unmap(), to.Port()),
		Data:   bytes.Clone(b),
		SentAt: time.Now(),
	})
	return len(b), nil
}

func (c *packetConn) checkWrite(b []byte, to netip.AddrPort) error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	switch {
	case c.isClosed:
		return net.ErrClosed
	case !to.Addr().IsValid():
		return &net.AddrError{Err: "missing address"}
	case to.Port() == 0:
		return os.NewSyscallError("sendto", syscall.EINVAL)
	case len(b) > maxDatagram:
		return os.NewSyscallError("sendto", syscall.EMSGSIZE)
	}
	return nil
}

// LocalAddr returns a *net.UDPAddr.
func (c *packetConn) LocalAddr() net.Addr { return net.UDPAddrFromAddrPort(c.addr) }

// Close frees the port. A blocked read returns net.ErrClosed.
func (c *packetConn) Close() error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	if c.isClosed {
		return c.errorOf("close", nil, net.ErrClosed)
	}
	c.closeLocked()
	return nil
}

func (c *packetConn) closeLocked() {
	c.isClosed = true
	delete(c.host.packets, c.addr.Port())
	c.queueCond.Broadcast()
}

func (c *packetConn) errorOf(op string, to net.Addr, err error) error {
	return &net.OpError{Op: op, Net: "udp", Source: c.LocalAddr(), Addr: to, Err: err}
}
