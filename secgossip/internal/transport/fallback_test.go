package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// exchangePackets makes both nodes send each other one packet a second. It returns how many packets each node
// has received.
func exchangePackets(a, b *node, seconds int) (atA, atB int) {
	for i := range seconds {
		a.WriteToAddress(ackOf(uint32(i)), b.address())
		b.WriteToAddress(ackOf(uint32(i)), a.address())
		time.Sleep(time.Second)
		atA += len(a.takeDelivered())
		atB += len(b.takeDelivered())
	}
	return atA, atB
}

// countLogLines returns how often text appears in the node's log.
func (n *node) countLogLines(text string) int { return strings.Count(n.log.String(), text) }

const (
	blockedMessage  = "udp to a host is blocked; falling back to tcp"
	reopenedMessage = "udp to a host works again"
)

// detectionSeconds is the longest time to detect a blocked path: the interval between checks plus six tries.
const detectionSeconds = 40

// UDP is blocked only from a to b. Node a switches to the TCP fallback, and b is not affected. When UDP works
// again after a minute, a switches back within 10 s.
func TestPacketsGoByStreamWhileUDPIsBlockedOneWay(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		if atA, atB := exchangePackets(a, b, 10); atA != 10 || atB != 10 {
			t.Fatalf("%d and %d of 10 packets arrived while all was well", atA, atB)
		}
		c.net.BlockUDP(a.addr.Addr(), b.addr.Addr())
		exchangePackets(a, b, detectionSeconds)
		if atA, atB := exchangePackets(a, b, 20); atA != 20 || atB != 20 {
			t.Errorf("%d and %d of 20 packets arrived with UDP blocked one way", atA, atB)
		}
		if a.PeerStatus(a.peerOf(b)).Route != wire.RouteTCP || b.PeerStatus(b.peerOf(a)).Route == wire.RouteTCP {
			t.Error("a does not say that its packets are carried, or b says so of its own")
		}
		if a.countLogLines(blockedMessage) != 1 || b.log.String() != "" {
			t.Errorf("a logged\n%s\nb logged\n%s", a.log.String(), b.log.String())
		}

		c.net.Unblock(a.addr.Addr(), b.addr.Addr())
		exchangePackets(a, b, 10)
		before := a.Counters()
		if atA, atB := exchangePackets(a, b, 10); atA != 10 || atB != 10 {
			t.Errorf("%d and %d of 10 packets arrived after UDP was back", atA, atB)
		}
		if got := a.Counters()["packets_carried"] - before["packets_carried"]; got != 0 {
			t.Errorf("%d packets went by stream after UDP was back", got)
		}
		if a.PeerStatus(a.peerOf(b)).Route == wire.RouteTCP || a.countLogLines(reopenedMessage) != 1 || a.countLogLines("\n") != 2 {
			t.Errorf("a still carries, or logged\n%s", a.log.String())
		}
	})
}

func TestPacketsGoByStreamWhileUDPIsBlockedBothWays(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		block := func() {
			c.net.BlockUDP(a.addr.Addr(), b.addr.Addr())
			c.net.BlockUDP(b.addr.Addr(), a.addr.Addr())
		}
		block() // before the nodes have exchanged any datagram
		exchangePackets(a, b, detectionSeconds)
		if atA, atB := exchangePackets(a, b, 20); atA != 20 || atB != 20 {
			t.Errorf("%d and %d of 20 packets arrived", atA, atB)
		}
		if a.countLogLines(blockedMessage) != 1 || b.countLogLines(blockedMessage) != 1 || a.countLogLines("\n") != 1 || b.countLogLines("\n") != 1 {
			t.Errorf("a logged\n%s\nb logged\n%s", a.log.String(), b.log.String())
		}
		c.net.Unblock(a.addr.Addr(), b.addr.Addr())
		c.net.Unblock(b.addr.Addr(), a.addr.Addr())
		exchangePackets(a, b, 10)
		if a.PeerStatus(a.peerOf(b)).Route == wire.RouteTCP || b.PeerStatus(b.peerOf(a)).Route == wire.RouteTCP {
			t.Error("they do not find out that UDP is back")
		}
	})
}

// smallMTUNetwork silently drops datagrams of more than 1,000 bytes.
type smallMTUNetwork struct{ Network }

func (n smallMTUNetwork) ListenPacket(addr netip.AddrPort) (PacketConn, error) {
	conn, err := n.Network.ListenPacket(addr)
	return smallMTUConn{conn}, err
}

type smallMTUConn struct{ PacketConn }

func (c smallMTUConn) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	if len(b) > 1000 {
		return len(b), nil
	}
	return c.PacketConn.WriteToUDPAddrPort(b, to)
}

// Short datagrams arrive, so only a full-size challenge reveals the problem.
func TestPathWithASmallMTUCountsAsBlocked(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a"), c.node("b").start()
		a.network = smallMTUNetwork{a.network}
		a.start().addPeers(b)
		b.addPeers(a)
		long := bytes.Repeat([]byte("x"), wire.MaxEventRaw)
		payload := must(wire.BatchEvents.Append(nil, [][]byte{long}))(t)
		for range 10 {
			a.Send(a.peerOf(b), wire.PacketEvents, payload)
			time.Sleep(time.Second)
		}
		b.mu.Lock()
		b.batches = nil
		b.mu.Unlock()
		for range 10 {
			a.Send(a.peerOf(b), wire.PacketEvents, payload)
			time.Sleep(time.Second)
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		if len(b.batches) != 10 || a.countLogLines(blockedMessage) != 1 {
			t.Errorf("%d of 10 long packets arrived; a logged\n%s", len(b.batches), a.log.String())
		}
	})
}

// Node b accepts neither UDP nor TCP. After it has opened a fallback connection itself, packets flow in both
// directions.
func TestUndiallableHostIsReachedByItsOwnStream(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a").start(), c.node("b")
		b.endpoints = []netip.AddrPort{netip.MustParseAddrPort("198.51.100.99:7946")} // no host has this address
		b.start().addPeers(a)
		a.addPeers(b)
		c.net.BlockUDP(a.addr.Addr(), b.addr.Addr())
		c.net.BlockUDP(b.addr.Addr(), a.addr.Addr())
		a.config.Network = refusingNetwork{a.network, b.addr}
		exchangePackets(a, b, detectionSeconds)
		if atA, atB := exchangePackets(a, b, 60); atA != 60 || atB != 60 {
			t.Errorf("%d and %d of 60 packets arrived", atA, atB)
		}
	})
}

// Node b never reads from its fallback connection. Only the packets to b are lost, and sending never blocks.
func TestPeerThatNeverReadsDelaysNoOtherPeer(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		d := c.node("d").start()
		a.addPeers(d)
		d.addPeers(a)
		c.net.BlockUDP(a.addr.Addr(), b.addr.Addr())
		exchangePackets(a, b, detectionSeconds)
		if a.PeerStatus(a.peerOf(b)).Route != wire.RouteTCP {
			t.Fatal("a does not carry")
		}
		c.net.Block(a.addr.Addr(), b.addr.Addr()) // written data stalls in the stream
		before := a.Counters()
		payload := must(wire.BatchEvents.Append(nil, [][]byte{bytes.Repeat([]byte("x"), 1000)}))(t)
		const packets = 500
		start := time.Now()
		for i := range packets {
			if err := a.Send(a.peerOf(b), wire.PacketEvents, payload); err != nil {
				t.Fatal(err)
			}
			a.gossip(d, ackOf(uint32(i)))
		}
		if took := time.Since(start); took != 0 {
			t.Errorf("sending took %v: it waits for b", took)
		}
		if got := len(d.takeDelivered()); got != packets {
			t.Errorf("d got %d of %d packets", got, packets)
		}
		// The stream buffers 64 KiB, and the queue holds 64 packets.
		moved := func(name string) uint64 { return a.Counters()[name] - before[name] }
		if dropped := moved("packets_dropped"); dropped < packets-200 || dropped > packets {
			t.Errorf("%d packets were dropped", dropped)
		}
		synctest.Sleep(time.Minute)
		q := &a.sessions.get("b").fallback
		q.mu.Lock()
		defer q.mu.Unlock()
		if len(q.queue) != 0 || q.isWriting {
			t.Errorf("%d packets wait, busy %t, a minute later", len(q.queue), q.isWriting)
		}
	})
}

// droppingFirewall simulates a firewall that loses its state. Writes to older connections succeed but never
// arrive. New connections work.
type droppingFirewall struct {
	Network
	isForgotten *atomic.Bool
}

func (n droppingFirewall) Dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &droppedConn{Conn: conn, isForgotten: n.isForgotten, isNew: n.isForgotten.Load()}, nil
}

type droppedConn struct {
	net.Conn
	isForgotten *atomic.Bool
	isNew       bool
}

func (c *droppedConn) Write(b []byte) (int, error) {
	if !c.isNew && c.isForgotten.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// Writes to a dead connection succeed. Only the missing keepalives reveal the failure.
func TestFallbackThatAFirewallDroppedIsReplaced(t *testing.T) {
	for claim, moves := range map[string]bool{"nothing else happens": false, "the peer says it has moved": true} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b := c.pair()
			forgot := new(atomic.Bool)
			a.config.Network = droppingFirewall{a.network, forgot}
			c.net.BlockUDP(a.addr.Addr(), b.addr.Addr())
			exchangePackets(a, b, detectionSeconds)
			if _, atB := exchangePackets(a, b, 2*int(fallbackIdleTimeout.Seconds())); atB != 2*int(fallbackIdleTimeout.Seconds()) {
				t.Errorf("%s: %d packets arrived while all was well", claim, atB)
			}
			if got := a.Counters()["streams_opened"]; got != 1 {
				t.Errorf("%s: %d streams were opened, want one that lasts", claim, got)
			}
			forgot.Store(true)
			least := 600 - int((fallbackIdleTimeout + keepaliveInterval).Seconds())
			if moves {
				b.endpoints = []netip.AddrPort{b.addr, netip.MustParseAddrPort("198.51.100.9:7946")}
				b.publishRecord(func(*wire.Record) {})
				a.addPeers(b)
				least = 600
			}
			if _, atB := exchangePackets(a, b, 600); atB < least {
				t.Errorf("%s: %d of 600 packets arrived, want %d", claim, atB, least)
			}
		})
	}
}

// Node b cannot be dialled, and opens a second fallback connection. After the first connection has closed, a
// must write to the second.
func TestFallbackThatLastReceivedIsUsedForWriting(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		c.net.BlockUDP(a.addr.Addr(), b.addr.Addr())
		c.net.BlockUDP(b.addr.Addr(), a.addr.Addr())
		a.config.Network = refusingNetwork{a.network, b.addr}
		exchangePackets(a, b, detectionSeconds)
		p := b.sessions.get("a")
		p.fallback.mu.Lock()
		first := p.fallback.streams[0]
		p.fallback.mu.Unlock()
		if _, err := b.dialFallback(p); err != nil {
			t.Fatal(err)
		}
		exchangePackets(a, b, 5)
		first.NetConn().Close()
		exchangePackets(a, b, 1) // a packet written to the closing connection is lost
		if atA, atB := exchangePackets(a, b, 60); atA != 60 || atB != 60 {
			t.Errorf("%d and %d of 60 packets arrived", atA, atB)
		}
		if got := a.Counters()["streams_accepted"]; got != 2 {
			t.Errorf("b opened %d fallback connections, want the two", got)
		}
	})
}

// Most paths of a large cluster are used less than once a minute.
func TestRarePacketsUseTheFallbackToo(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		c.net.BlockUDP(a.addr.Addr(), b.addr.Addr())
		exchangePackets(a, b, detectionSeconds)
		arrived := 0
		for i := range 20 {
			a.WriteToAddress(ackOf(uint32(i)), b.address())
			time.Sleep(pathIdleTimeout + 10*time.Second)
			arrived += len(b.takeDelivered())
		}
		if arrived != 20 {
			t.Errorf("%d of 20 packets arrived", arrived)
		}
		if got := a.countLogLines(blockedMessage); got != 1 {
			t.Errorf("it was said %d times that UDP is blocked", got)
		}
	})
}

// Threat N08: fallback connections last long. Members that open as many as possible still leave slots for
// other streams. Idle connections are closed.
func TestFallbacksLeaveRoomForOtherStreams(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		v := c.node("v").start()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		refused := 0
		good := must(wire.FallbackPacket{Type: wire.PacketGossip, Payload: must(wire.Gossip{Packet: ackOf(1)}.Append(nil))(t)}.Append(nil))(t)
		for i := range maxAcceptedFallbacks/acceptedFallbacksPerMember + 1 {
			n := c.node(fmt.Sprint("m", i)).start().addPeers(v)
			for range acceptedFallbacksPerMember + 1 {
				conn, _, _, err := n.dialMember(ctx, memberlist.Address{Name: "v"}, wire.PurposeFallback)
				if err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				if err := wire.WriteFrame(conn, wire.FramePacket, good); err != nil {
					refused++
				}
			}
		}
		synctest.Wait()
		if got := v.countStreams(); got != maxAcceptedFallbacks {
			t.Errorf("%d fallback connections are open, want %d", got, maxAcceptedFallbacks)
		}
		honest := c.node("honest").start().addPeers(v)
		if _, err := honest.Sync(t.Context(), v.address()); err != nil {
			t.Errorf("a member cannot sync: %v", err)
		}
		synctest.Sleep(fallbackIdleTimeout + fallbackTimeout)
		if got := v.countStreams(); got != 0 {
			t.Errorf("%d fallback connections are still open after a silence", got)
		}
	})
}

// Invalid packets do not reset the idle timer.
func TestFallbackWithOnlyInvalidPacketsIsClosed(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		conn, _, _, err := a.dialMember(ctx, memberlist.Address{Name: "b"}, wire.PurposeFallback)
		if err != nil {
			t.Fatal(err)
		}
		conn.SetDeadline(time.Time{})
		for range 5 {
			wire.WriteFrame(conn, wire.FramePacket, []byte{99})
			time.Sleep(fallbackIdleTimeout / 4)
		}
		synctest.Wait()
		if got := b.countStreams(); got != 0 {
			t.Errorf("%d fallback connections are open", got)
		}
	})
}

// Packets on the TCP fallback contain no epoch, so the sync must provide it.
func TestEpochOfAPeerIsKnownFromTheSync(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		b.ledger.mu.Lock()
		b.ledger.highestEpoch, b.ledger.primaryEpoch = 7, 7
		b.ledger.mu.Unlock()
		if _, err := a.Sync(t.Context(), b.address()); err != nil {
			t.Fatal(err)
		}
		if got := a.PeerStatus(a.peerOf(b)).Epoch; got != 7 {
			t.Errorf("whoever dialled sees epoch %d, want 7", got)
		}
		a.ledger.mu.Lock()
		a.ledger.highestEpoch, a.ledger.primaryEpoch = 8, 8
		a.ledger.mu.Unlock()
		if _, err := a.Sync(t.Context(), b.address()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if got := b.PeerStatus(b.peerOf(a)).Epoch; got != 8 {
			t.Errorf("whoever was dialled sees epoch %d, want 8", got)
		}
	})
}

// Hosts with containers often advertise the same bridge address.
func TestLocalAddressIsNotUsedAsAPeersEndpoint(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a").start(), c.node("b")
		b.endpoints = []netip.AddrPort{netip.MustParseAddrPort("198.51.100.99:7946"), a.addr}
		b.start()
		a.addPeers(b)
		before := a.Counters()
		for i := range 20 {
			a.WriteToAddress(ackOf(uint32(i)), b.address())
			time.Sleep(time.Second)
		}
		for _, name := range []string{"drop_door", "drop_sender", "strangers_dropped"} {
			if got := a.Counters()[name] - before[name]; got != 0 {
				t.Errorf("%s moved by %d: a talks to itself", name, got)
			}
		}
	})
}

func TestFullFallbackQueueDropsTheOldestPacket(t *testing.T) {
	var q fallback
	now := time.Unix(1_800_000_000, 0)
	for i := range maxFallbackQueue + 3 {
		dropped, start := q.queuePacket(wire.FallbackPacket{Type: 1, Payload: []byte{byte(i)}}, now)
		if dropped != (i >= maxFallbackQueue) || start != (i == 0) {
			t.Errorf("packet %d: dropped %t, start %t", i, dropped, start)
		}
	}
	for i := range maxFallbackQueue {
		if packet, _, ok := q.nextPacket(); !ok || packet.Payload[0] != byte(i+3) {
			t.Fatalf("%d out of the queue: %v, %t", i, packet, ok)
		}
	}
	if _, _, ok := q.nextPacket(); ok || q.isWriting {
		t.Error("the queue does not end")
	}
	// After a failed dial, packets are dropped until the retry delay has passed.
	if dropped, start := q.queuePacket(wire.FallbackPacket{Type: 1}, now); dropped || !start {
		t.Error("the queue does not start again")
	}
	if got := q.dropQueue(now.Add(fallbackRetryDelay)); got != 1 {
		t.Errorf("%d packets given up, want 1", got)
	}
	if dropped, start := q.queuePacket(wire.FallbackPacket{Type: 1}, now.Add(fallbackRetryDelay-1)); !dropped || start {
		t.Error("it is dialled again at once")
	}
	if dropped, start := q.queuePacket(wire.FallbackPacket{Type: 1}, now.Add(fallbackRetryDelay)); dropped || !start {
		t.Error("it is not dialled again")
	}
}

// A dead peer costs a few challenges and dials, and then no more traffic.
func TestChallengesToADeadPeerStop(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		exchangePackets(a, b, 5)
		b.stop()
		for i := range 30 { // memberlist sends for about this long before it declares b dead
			a.WriteToAddress(ackOf(uint32(i)), b.address())
			time.Sleep(time.Second)
		}
		time.Sleep(2 * time.Minute)
		record := c.recordDatagrams()
		synctest.Sleep(time.Hour)
		if len(*record) != 0 {
			t.Errorf("%d datagrams an hour to a node that is gone", len(*record))
		}
		a.wantEmptyLog("a node that is gone is no blocked path")
	})
}

func TestEndpointThatAnswersIsUsed(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a").start(), c.node("b")
		b.endpoints = []netip.AddrPort{netip.MustParseAddrPort("198.51.100.99:7946"), b.addr}
		b.start().addPeers(a)
		a.addPeers(b)
		for i := range 4 {
			a.WriteToAddress(ackOf(uint32(i)), b.address())
			time.Sleep(time.Second)
		}
		b.takeDelivered()
		if at := a.PeerStatus(a.peerOf(b)).Endpoint; at != b.addr {
			t.Errorf("a reaches b at %s, want %s", at, b.addr)
		}
		a.gossip(b, ackOf(9))
		if got := len(b.takeDelivered()); got != 1 {
			t.Errorf("%d packets arrived, want 1", got)
		}
		if got := a.Counters()["packets_carried"]; got != 0 {
			t.Errorf("%d packets went by stream", got)
		}
	})
}

// The UDP socket cannot send to the peer's address family, but a TCP dial may work.
func TestPeerOfAnotherFamilyIsReachedByStream(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a").start(), c.node("b")
		six := netip.MustParseAddrPort("[2001:db8::b]:7946")
		b.endpoints = []netip.AddrPort{six}
		b.start().addPeers(a)
		a.addPeers(b)
		a.config.Network = &mappedNetwork{Network: a.network, originalAddr: six, mappedAddr: b.addr}
		record := c.recordDatagrams()
		for i := range 10 {
			a.WriteToAddress(ackOf(uint32(i)), b.address())
			time.Sleep(time.Second)
		}
		if got := len(b.takeDelivered()); got != 10 {
			t.Errorf("%d of 10 packets arrived", got)
		}
		for _, d := range *record {
			if d.From.Addr() == a.addr.Addr() {
				t.Errorf("a sent a datagram to %s", d.To)
			}
		}
	})
}

func TestUnreachablePeerHasNoRoute(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a").start(), c.node("b")
		b.endpoints = []netip.AddrPort{netip.MustParseAddrPort("[2001:db8::b]:7946")}
		b.start()
		a.addPeers(b)
		for i := range 10 {
			a.WriteToAddress(ackOf(uint32(i)), b.address())
			time.Sleep(time.Second)
		}
		if way := a.PeerStatus(a.peerOf(b)).Route; way != wire.RouteNone {
			t.Errorf("way %v", way)
		}
		if got := a.log.String(); got != "" {
			t.Errorf("a logged\n%s", got)
		}
	})
}

// Threat N10: a node on another host advertises 127.0.0.1. Using that address would send traffic to a local
// program.
func TestLoopbackOfAnotherHostIsNoEndpoint(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a").start(), c.node("b")
		b.endpoints = []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:7946")}
		b.start()
		a.addPeers(b)
		record := c.recordDatagrams()
		for i := range 10 {
			a.WriteToAddress(ackOf(uint32(i)), b.address())
			time.Sleep(time.Second)
		}
		if _, err := a.DialAddressTimeout(b.address(), time.Second); err == nil {
			t.Error("a dialled itself")
		}
		if len(*record) != 0 || a.PeerStatus(a.peerOf(b)).Endpoint.IsValid() {
			t.Errorf("a sent %d datagrams, and reaches b at %s", len(*record), a.PeerStatus(a.peerOf(b)).Endpoint)
		}
		// If both nodes use loopback addresses, the endpoint is valid.
		a.endpoints = []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:7947")}
		a.publishRecord(func(*wire.Record) {})
		if at := a.PeerStatus(a.peerOf(b)).Endpoint; at != b.endpoints[0] {
			t.Errorf("on one host a reaches b at %q", at)
		}
	})
}

// Packets on the TCP fallback pass the same checks as datagrams.
func TestFallbackPacketsAreChecked(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		challenge := wire.Challenge{Token: [8]byte{1}, Try: 5}.Append(nil)
		gossip := func(packet []byte) []byte { return must(wire.Gossip{Packet: packet}.Append(nil))(t) }
		for claim, test := range map[string]struct {
			packet wire.FallbackPacket
			want   map[string]uint64
		}{
			"a path challenge":     {wire.FallbackPacket{Type: wire.PacketPathChallenge, Payload: challenge}, map[string]uint64{"drop_forged": 1}},
			"a malformed packet":   {wire.FallbackPacket{Type: wire.PacketGossip, Payload: gossip([]byte{99})}, map[string]uint64{"packets_received": 1, "drop_forged": 1}},
			"another asker's ping": {wire.FallbackPacket{Type: wire.PacketGossip, Payload: gossip(pingBy("x"))}, map[string]uint64{"packets_received": 1, "drop_forged": 1}},
			"an answer to nothing": {wire.FallbackPacket{Type: wire.PacketPathResponse, Payload: wire.Response{Time: time.Now()}.Append(nil)}, map[string]uint64{"checks_received": 1}},
			"a packet":             {wire.FallbackPacket{Type: wire.PacketGossip, Payload: gossip(ackOf(1))}, map[string]uint64{"packets_received": 1}},
		} {
			before := b.Counters()
			a.sendByFallback(a.sessions.get("b"), test.packet.Type, test.packet.Payload)
			synctest.Wait()
			test.want["streams_accepted"] = b.Counters()["streams_accepted"] - before["streams_accepted"]
			b.wantCounts(claim, before, test.want)
		}
		if got := len(b.takeDelivered()); got != 1 {
			t.Errorf("memberlist was given %d packets, want 1", got)
		}
	})
}

// If UDP reaches no peer, the fallback connections stay within the budget of file descriptors.
func TestDialledFallbacksAreLimited(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.node("a").start()
		for i := range maxDialledFallbacks + 5 {
			n := c.node(fmt.Sprint("n", i)).start().addPeers(a)
			a.addPeers(n)
			a.sendByFallback(a.sessions.get(n.name), wire.PacketGossip, must(wire.Gossip{Packet: ackOf(1)}.Append(nil))(t))
		}
		synctest.Wait()
		if got := a.countStreams(); got != maxDialledFallbacks {
			t.Errorf("%d streams are open, want %d", got, maxDialledFallbacks)
		}
		if got := a.Counters()["packets_dropped"]; got != 5 {
			t.Errorf("%d packets were dropped, want those to the other 5", got)
		}
	})
}

// Both ends close an unused fallback connection.
func TestIdleFallbackIsClosed(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		a.sendByFallback(a.sessions.get("b"), wire.PacketGossip, must(wire.Gossip{Packet: ackOf(1)}.Append(nil))(t))
		synctest.Wait()
		open := func() string { return fmt.Sprint(a.countStreams(), b.countStreams()) }
		if got := open(); got != "1 1" {
			t.Fatalf("%s streams are open, want one at each", got)
		}
		synctest.Sleep(fallbackIdleTimeout + fallbackTimeout)
		if got := open(); got != "0 0" {
			t.Errorf("%s streams are open after a minute of silence", got)
		}
	})
}

// countStreams returns the number of open connections of a node.
func (n *node) countStreams() int {
	n.openConns.mu.Lock()
	defer n.openConns.mu.Unlock()
	return len(n.openConns.conns)
}

// refusingNetwork refuses dials to one address.
type refusingNetwork struct {
	Network
	target netip.AddrPort
}

func (n refusingNetwork) Dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	if addr == n.target {
		return nil, syscall.ECONNREFUSED
	}
	return n.Network.Dial(ctx, addr)
}

// memberlist reuses its buffer while the packet waits in the queue.
func TestQueuedPacketIsACopy(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		payload := must(wire.Gossip{Packet: ackOf(1)}.Append(nil))(t)
		a.sendByFallback(a.sessions.get(b.name), wire.PacketGossip, payload)
		clear(payload)
		synctest.Wait()
		if got := b.takeDelivered(); len(got) != 1 || !bytes.Equal(got[0], ackOf(1)) {
			t.Errorf("%x arrived, want %x", got, ackOf(1))
		}
	})
}

func TestNoFallbackIsOpenedToACutOffPeer(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		p := a.sessions.get(b.name)
		p.isCutOff.Store(true)
		if _, err := a.dialFallback(p); !errors.Is(err, errNoKeys) {
			t.Errorf("got %v, want %v", err, errNoKeys)
		}
	})
}
