package transport

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/secgossip/secgossip/internal/test/missing"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// The other tests use a network in memory. These tests show the same behaviour with real sockets.

// onLoopback starts two nodes that know each other over real sockets.
func onLoopback(t *testing.T, bindA, bindB, reachB string) (a, b *node) {
	t.Helper()
	// A host without IPv6 addresses can still bind [::], so try the destination too.
	for _, address := range []string{bindA, bindB, net.JoinHostPort(reachB, "0")} {
		listener, err := Host{}.Listen(netip.MustParseAddrPort(address))
		if err != nil {
			missing.Skipf(t, "no loopback of this family: %v", err)
		}
		listener.Close()
	}
	c := newCluster(t, "demo")
	a, b = c.node("a"), c.node("b")
	for n, bind := range map[*node]string{a: bindA, b: bindB} {
		n.network, n.addr = Host{}, netip.MustParseAddrPort(bind)
		n.start()
	}
	a.endpoints = []netip.AddrPort{netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), a.Port())}
	b.endpoints = []netip.AddrPort{netip.AddrPortFrom(netip.MustParseAddr(reachB), b.Port())}
	for _, n := range []*node{a, b} {
		n.publishRecord(func(*wire.Record) {})
	}
	a.addPeers(b)
	b.addPeers(a)
	return a, b
}

// waitForPacket returns the next packet for memberlist.
func (n *node) waitForPacket() []byte {
	n.t.Helper()
	select {
	case p := <-n.PacketCh():
		return p.Buf
	case <-n.t.Context().Done():
		n.t.Fatal("nothing arrived")
		return nil
	}
}

func TestRealSocketsCarryPacketsAndStreams(t *testing.T) {
	for claim, test := range map[string]struct{ bindA, bindB, reachB string }{
		"IPv4":                     {"127.0.0.1:0", "127.0.0.1:0", "127.0.0.1"},
		"any IPv4 address":         {"0.0.0.0:0", "127.0.0.1:0", "127.0.0.1"},
		"IPv4 to both families":    {"127.0.0.1:0", "[::]:0", "127.0.0.1"},
		"both families to IPv4":    {"[::]:0", "127.0.0.1:0", "127.0.0.1"},
		"both families among them": {"[::]:0", "[::]:0", "::1"},
	} {
		t.Run(claim, func(t *testing.T) {
			defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
			a, b := onLoopback(t, test.bindA, test.bindB, test.reachB)
			defer a.stop()
			defer b.stop()
			for i := range uint32(3) {
				if _, err := a.WriteToAddress(ackOf(i), b.address()); err != nil {
					t.Fatal(err)
				}
				if got := b.waitForPacket(); !bytes.Equal(got, ackOf(i)) {
					t.Errorf("b was given %x", got)
				}
				// Node b now replies to the source address of a's packet.
				if _, err := b.WriteToAddress(ackOf(i), a.address()); err != nil {
					t.Fatal(err)
				}
				a.waitForPacket()
			}
			at := b.PeerStatus(b.peerOf(a)).Endpoint
			if at.Addr().Is4In6() || at.Port() != a.Port() || !at.Addr().IsLoopback() {
				t.Errorf("b reaches a at %s", at)
			}
			here, there := connect(t, a, b)
			if _, err := here.Write([]byte("\x00\xa5hello")); err != nil {
				t.Fatal(err)
			}
			here.Close()
			if got, err := io.ReadAll(there); string(got) != "\x00\xa5hello" || err != nil {
				t.Errorf("read %q, %v", got, err)
			}
			there.Close()
		})
	}
}

// Threats N02, N10 with real sockets: an unauthenticated peer gets no byte by UDP or TCP.
func TestRealSocketsSendNothingToUnauthenticatedPeers(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	a, b := onLoopback(t, "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1")
	defer a.stop()
	defer b.stop()

	outsider := must(net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(b.endpoints[0])))(t)
	defer outsider.Close()
	for _, size := range []int{1, 64, 128, 1216, 1217, 9000} {
		if _, err := outsider.Write(make([]byte, size)); err != nil {
			t.Fatal(err)
		}
	}
	// Loopback keeps datagrams in order. When this packet has arrived, the junk has arrived too.
	if _, err := a.WriteToAddress(ackOf(1), b.address()); err != nil {
		t.Fatal(err)
	}
	b.waitForPacket()
	b.wantCounts("datagrams of an unauthenticated peer", nil, map[string]uint64{"packets_received": 1, "drop_size": 3, "drop_door": 3})
	outsider.SetReadDeadline(time.Now().Add(time.Millisecond))
	if n, err := outsider.Read(make([]byte, 1500)); !isTimeout(err) {
		t.Errorf("the unauthenticated peer got %d bytes, %v", n, err)
	}

	for _, says := range [][]byte{make([]byte, wire.PreambleSize), []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\nand more")} {
		conn := must(net.Dial("tcp", b.endpoints[0].String()))(t)
		conn.Write(says)
		if got := readUntilClosed(conn); len(got.bytes) != 0 {
			t.Errorf("the unauthenticated peer got %q", got.bytes)
		}
		conn.Close()
	}
	b.wantEmptyLog("unauthenticated peers")
}

// Shutdown does not wait for open streams.
func TestRealSocketsCloseInTheMiddleOfAStream(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	a, b := onLoopback(t, "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1")
	here, there := connect(t, a, b)
	done := make(chan struct{})
	go func() {
		asMemberlist(there)
		close(done)
	}()
	silent := must(net.Dial("tcp", b.endpoints[0].String()))(t)
	b.stop()
	<-done
	if got := readUntilClosed(silent); len(got.bytes) != 0 {
		t.Errorf("an unauthenticated peer got %q at the end", got.bytes)
	}
	silent.Close()
	asMemberlist(here)
	a.stop()
}
