package sockets

import (
	"net"
	"net/netip"
	"syscall"
	"testing"
)

// The other end may set no limit. The limit of one end must therefore apply to both
// directions.
func TestSegmentsFitIntoTunnels(t *testing.T) {
	ours := func(at netip.AddrPort) (net.Listener, error) { return Listen(at) }
	plain := func(at netip.AddrPort) (net.Listener, error) { return net.Listen("tcp", at.String()) }
	for claim, test := range map[string]struct {
		listen func(netip.AddrPort) (net.Listener, error)
		dial   func(address string) (net.Conn, error)
	}{
		"as listener": {ours, func(address string) (net.Conn, error) { return net.Dial("tcp", address) }},
		"as dialler":  {plain, func(address string) (net.Conn, error) { return Dial(t.Context(), "tcp", address) }},
	} {
		t.Run(claim, func(t *testing.T) {
			listener, err := test.listen(netip.MustParseAddrPort("127.0.0.1:0"))
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			dialled, err := test.dial(listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer dialled.Close()
			accepted, err := listener.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer accepted.Close()
			for end, conn := range map[string]net.Conn{"dialler": dialled, "listener": accepted} {
				if got := segmentOf(t, conn); got > maxSegment {
					t.Errorf("the %s sends segments of %d bytes, want %d at most", end, got, maxSegment)
				}
			}
		})
	}
}

func segmentOf(t *testing.T, conn net.Conn) (size int) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	if err := raw.Control(func(fd uintptr) {
		if size, err = syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG); err != nil {
			t.Error(err)
		}
	}); err != nil {
		t.Fatal(err)
	}
	return size
}
