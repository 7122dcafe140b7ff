package transport

import (
	"context"
	"net"
	"net/netip"

	"github.com/secgossip/secgossip/internal/host/sockets"
)

// Network opens sockets. Host implements it with real sockets, and tests use a network in memory.
type Network interface {
	ListenPacket(addr netip.AddrPort) (PacketConn, error)
	Listen(addr netip.AddrPort) (net.Listener, error)
	Dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error)
}

// PacketConn is the part of *net.UDPConn that the transport uses. It is an alias, so that another package can
// declare the same type without importing this package.
type PacketConn = interface {
	ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error)
	WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error)
	LocalAddr() net.Addr
	Close() error
}

// Host is the Network that uses the sockets of the operating system.
type Host struct {
	// SourceAddr is the source address for a dial that gets no answer from the default source
	// address. See sockets.DialFrom.
	SourceAddr netip.Addr
}

// receiveBuffer is the requested size of the kernel's UDP receive buffer in bytes. It holds about 1,800 full datagrams,
// so that a burst of junk or a short CPU stall loses no packets. Linux limits the size to net.core.rmem_max.
const receiveBuffer = 4 << 20

// ListenPacket opens a UDP socket.
func (Host) ListenPacket(addr netip.AddrPort) (PacketConn, error) {
	conn, err := sockets.ListenPacket(addr)
	if err != nil {
		return nil, err
	}
	_ = conn.SetReadBuffer(receiveBuffer) // a smaller buffer only increases packet loss
	return conn, nil
}

// Listen opens a TCP socket for streams.
func (Host) Listen(addr netip.AddrPort) (net.Listener, error) { return sockets.Listen(addr) }

// Dial opens a TCP connection.
func (h Host) Dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	return sockets.DialFrom(ctx, h.SourceAddr, addr)
}
