package secgossip

import (
	"bytes"
	"io"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/memnet"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Threat C01: a forwarder holds datagrams that the receiver has not seen. It sends one from its own address, and then
// passes on all datagrams between the two hosts.
func TestForwarderCannotMoveTheAddressOfAMember(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, liar := c.startThree()
		var held atomic.Pointer[[]byte]
		liar.awaitIdleTransport().HandlePackets(func(from *guard.Peer, _ wire.PacketType, payload []byte) error {
			if from.Name == "b" {
				held.Store(new(bytes.Clone(must(wire.ParseForward(payload))(t).Datagram)))
			}
			return nil
		}, wire.PacketForward)
		c.net.Block(a.addr.Addr(), b.addr.Addr())
		c.net.Block(b.addr.Addr(), a.addr.Addr())
		time.Sleep(15 * time.Second)
		c.net.Unblock(a.addr.Addr(), b.addr.Addr())
		c.net.Unblock(b.addr.Addr(), a.addr.Addr())
		time.Sleep(time.Minute)
		if held.Load() == nil {
			t.Fatal("b has asked d to forward nothing")
		}
		wantAddress := func(when string) {
			t.Helper()
			if m, _ := a.node.members.Get("b"); m.Endpoint != b.addr {
				t.Errorf("%s: a lists b as %s at %v, want %v; problems: %q",
					when, m.Status, m.Endpoint, b.addr, a.problemTexts())
			}
		}
		wantAddress("before")

		elsewhere := netip.MustParseAddrPort("198.51.100.7:7946")
		socket := must(c.net.Host(elsewhere.Addr()).ListenPacket(elsewhere))(t)
		defer socket.Close()
		go func() {
			other := map[netip.AddrPort]netip.AddrPort{a.addr: b.addr, b.addr: a.addr}
			for buffer := make([]byte, wire.MaxDatagram); ; {
				n, from, err := socket.ReadFromUDPAddrPort(buffer)
				if err != nil {
					return
				}
				_, _ = socket.WriteToUDPAddrPort(buffer[:n], other[from])
			}
		}()
		must(socket.WriteToUDPAddrPort(*held.Load(), a.addr))(t)
		// An indirect probe makes a send to b at once.
		liar.sendRawGossip(a, indirectProbe(1, "b", "d", liar.peer(liar).VirtualAddr.Addr().As16()))
		time.Sleep(time.Minute)
		wantAddress("after a minute")
		c.wantEvictionEndsInfluence(a, liar)
	})
}

// Behind NAT, each datagram may come from a new port. The answer must go to that port.
func TestEachDirectDatagramMovesTheAddress(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, _ := c.startThree()
		ignored := 0
		for port := range uint16(64) {
			c.net.Hold()
			b.send(a, wire.PacketReceipt, make([]byte, wire.ReceiptSize))
			held, from := c.net.TakeHeld(), netip.AddrPortFrom(b.addr.Addr(), 40000+port)
			c.net.Release()
			c.net.Inject(memnet.Datagram{From: from, To: a.addr, Data: held[0].Data})
			time.Sleep(time.Microsecond)
			if a.node.transport.PeerStatus(a.peer(b)).Endpoint != from {
				ignored++
			}
		}
		if ignored > 0 {
			t.Errorf("a has ignored %d of 64 new ports, want 0", ignored)
		}
	})
}

// Threat C01: if a member closes a dial, nodes try whether another member has its address now. The member can pass
// that connection on with a new preamble.
func TestProxiedDialDoesNotMoveTheAddressOfAMember(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, liar := c.startThree()
		c.net.BlockUDP(a.addr.Addr(), b.addr.Addr())
		time.Sleep(20 * time.Second)
		mac, cluster := nodeKeys{&a.node.config}.PreambleMAC, c.root.Trust().Cluster() // all members have this secret
		liar.stop()
		machine := c.net.Host(liar.addr.Addr())
		listener := must(machine.Listen(liar.addr))(t)
		defer listener.Close()
		go func() {
			for {
				in, err := listener.Accept()
				if err != nil {
					return
				}
				go func() {
					defer in.Close()
					var first [wire.PreambleSize]byte
					_, _ = io.ReadFull(in, first[:])
					preamble, _ := wire.ParsePreamble(first[:])
					if !preamble.IsFor([]wire.Target{wire.EndpointTarget(liar.addr), wire.NodeTarget("b")}, mac,
						cluster) {
						return
					}
					out, err := machine.Dial(t.Context(), b.addr)
					if err != nil {
						return
					}
					defer out.Close()
					_, _ = out.Write(wire.NewPreamble(mac, cluster, wire.NodeTarget("b"), time.Now(),
						preamble.Random).Append(nil))
					go io.Copy(in, out)
					_, _ = io.Copy(out, in)
				}()
			}
		}()
		time.Sleep(2 * time.Minute)
		if m, _ := a.node.members.Get("b"); m.Endpoint != b.addr || m.Status != StatusAlive {
			t.Errorf("a lists b as %s at %v, want alive at %v", m.Status, m.Endpoint, b.addr)
		}
		c.wantEvictionEndsInfluence(a, liar)
	})
}
