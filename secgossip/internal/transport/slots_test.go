package transport

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// attackerConns holds unauthenticated connections to one node, oldest first.
type attackerConns []net.Conn

// connect opens count connections from an address, and writes the result of payload to each.
func (all *attackerConns) connect(t *testing.T, c *cluster, count int, from string, to *node, payload func() []byte) {
	t.Helper()
	for range count {
		conn := dialFrom(t, c, from, to)
		conn.Write(payload())
		*all = append(*all, conn)
		synctest.Wait()
	}
}

func (all attackerConns) closeConns() {
	for _, conn := range all {
		conn.Close()
	}
}

// countOpen returns the number of open connections. It fails the test if a connection has received data.
func (all attackerConns) countOpen(t *testing.T) (n int) {
	t.Helper()
	for _, conn := range all {
		conn.SetReadDeadline(time.Now().Add(time.Nanosecond))
		switch got := readUntilClosed(conn); {
		case len(got.bytes) != 0:
			t.Errorf("an unauthenticated peer got %x", got.bytes)
		case isTimeout(got.err):
			n++
		}
		conn.SetReadDeadline(time.Time{})
	}
	return n
}

func noBytes() []byte { return nil }

// Threat N08: one source cannot use all slots. The source of a member gets a larger share.
func TestOneSourceGetsItsShareOfConnections(t *testing.T) {
	for source, share := range map[string]int{"198.51.100.66": slotsPerSource, "a member's": slotsPerMemberSource} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b := c.pair()
			from := source
			if share == slotsPerMemberSource {
				from = a.addr.Addr().String()
			}
			var conns attackerConns
			conns.connect(t, c, share, from, b, noBytes)
			if got := conns.countOpen(t); got != share {
				t.Errorf("%s: %d of the share are open, want %d", source, got, share)
			}
			conns.connect(t, c, 1, from, b, noBytes)
			if got := readUntilClosed(conns[0]); got.duration != 0 || len(got.bytes) != 0 {
				t.Errorf("%s: with one too many, the oldest was closed after %v, want at once", source, got.duration)
			}
			if got := conns.countOpen(t); got != share {
				t.Errorf("%s: %d are open with one too many, want %d", source, got, share)
			}
			b.wantCounts("one too many", nil, map[string]uint64{"strangers_dropped": 1})
			// A node at another address is still served.
			d := c.node("d").start()
			d.addPeers(b)
			if _, err := d.Sync(t.Context(), b.address()); err != nil {
				t.Errorf("%s: a member from elsewhere: %v", source, err)
			}
			synctest.Sleep(preambleTimeout)
			if got := conns.countOpen(t); got != 0 {
				t.Errorf("%s: %d are open after %v", source, got, preambleTimeout)
			}
			conns.closeConns()
		})
	}
}

// Threat N08: unknown sources together cannot use the reserved slots, so a member can still connect.
func TestUnauthenticatedConnectionsAreLimited(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		var conns attackerConns
		defer func() { conns.closeConns() }()
		for i := range 2 * maxUnauthenticated {
			conns.connect(t, c, 1, fmt.Sprintf("198.51.%d.%d", i%100, i/100+1), b, noBytes)
		}
		const most = maxUnauthenticated - reservedSlots
		if got := conns.countOpen(t); got != most {
			t.Errorf("%d unauthenticated peers are connected, want %d", got, most)
		}
		if got := conns[len(conns)-most:].countOpen(t); got != most {
			t.Errorf("%d of the newest %d are connected", got, most)
		}
		if got := b.unauthenticatedSlots.InUse(); got != most {
			t.Errorf("%d places are taken, want %d", got, most)
		}
		b.wantCounts("so many", nil, map[string]uint64{"strangers_dropped": 2*maxUnauthenticated - most})
		before := b.Counters()
		if _, err := a.Sync(t.Context(), b.address()); err != nil {
			t.Errorf("a member: %v", err)
		}
		b.wantCounts("a member among them", before, map[string]uint64{"streams_accepted": 1})
		conns.closeConns()
		synctest.Wait()
		if got := b.unauthenticatedSlots.InUse(); got != 0 {
			t.Errorf("%d places are taken when all are gone", got)
		}
	})
}

// Threat N08: an unknown node can connect while attackers fill all their slots and keep reconnecting, even
// from its own address.
func TestNewNodeConnectsDuringAConnectionFlood(t *testing.T) {
	for claim, test := range map[string]struct {
		from    func(i int) string
		payload func(c *cluster) func() []byte
	}{
		"silent, from everywhere":      {attackerAddr, func(*cluster) func() []byte { return noBytes }},
		"half a preamble":              {attackerAddr, func(c *cluster) func() []byte { return func() []byte { return c.nodes["b"].validPreamble()[:16] } }},
		"a preamble and then nothing":  {attackerAddr, func(c *cluster) func() []byte { return c.nodes["b"].validPreamble }},
		"silent, from its own address": {func(int) string { return "203.0.113.2" }, func(*cluster) func() []byte { return noBytes }},
		"a preamble, from its address": {func(int) string { return "203.0.113.2" }, func(c *cluster) func() []byte { return c.nodes["b"].validPreamble }},
	} {
		inBubble(t, func(t *testing.T, c *cluster) {
			b := c.node("b").start()
			x := c.node("x")
			x.start().addPeers(b)
			var conns attackerConns
			for i := range maxUnauthenticated {
				conns.connect(t, c, 1, test.from(i), b, test.payload(c))
			}
			c.net.SetDelay(20*time.Millisecond, 20*time.Millisecond)
			// The attackers open another connection every 100 ms, which is faster than their connections time
			// out.
			stop := make(chan struct{})
			done := make(chan struct{})
			go func() {
				defer close(done)
				for i := 0; ; i++ {
					select {
					case <-stop:
						return
					case <-time.After(100 * time.Millisecond):
						conn := dialFrom(t, c, test.from(i), b)
						conn.Write(test.payload(c)())
						conns = append(conns, conn)
					}
				}
			}()
			for range 3 {
				if _, err := x.Sync(t.Context(), b.address()); err != nil {
					t.Errorf("%s: %v", claim, err)
				}
				time.Sleep(time.Second)
			}
			close(stop)
			<-done
			conns.closeConns()
			synctest.Wait()
			b.wantEmptyLog(claim)
		})
	}
}

// attackerAddr returns one of 200 different source addresses.
func attackerAddr(i int) string { return fmt.Sprintf("198.51.%d.1", i%200) }

// A connection with a valid preamble keeps its slot while silent connections from the same address arrive.
func TestSilentConnectionsAreClosedFirst(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		b := c.node("b").start()
		var conns attackerConns
		conns.connect(t, c, 1, "198.51.100.66", b, c.nodes["b"].validPreamble)
		conns.connect(t, c, 3*slotsPerSource, "198.51.100.66", b, noBytes)
		if got := readUntilClosed(conns[0]); got.duration != handshakeTimeout {
			t.Errorf("it was closed after %v, want %v", got.duration, handshakeTimeout)
		}
		conns.closeConns()
	})
}

// Threat N08: a peer that sends as little or as slowly as possible is disconnected within 6 seconds, and gets
// at most a TLS alert.
func TestUnauthenticatedConnectionEndsWithinSixSeconds(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		b := c.node("b").start()
		hello := clientHello(t)
		for claim, payload := range map[string]func(conn net.Conn){
			"a preamble at the last moment": func(conn net.Conn) {
				time.Sleep(preambleTimeout - time.Millisecond)
				conn.Write(c.nodes["b"].validPreamble())
			},
			"a hello byte for byte": func(conn net.Conn) {
				conn.Write(c.nodes["b"].validPreamble())
				for _, one := range hello {
					time.Sleep(10 * time.Millisecond)
					conn.Write([]byte{one})
				}
			},
			"a record of 16 KiB that does not come": func(conn net.Conn) {
				conn.Write(append(c.nodes["b"].validPreamble(), 22, 3, 1, 0x40, 0))
			},
			"a message of 16 MiB that does not come": func(conn net.Conn) {
				conn.Write(append(c.nodes["b"].validPreamble(), 22, 3, 1, 0, 4, 1, 0xff, 0xff, 0xff))
			},
			"a frame of 20 MiB": func(conn net.Conn) {
				conn.Write([]byte{byte(wire.FrameHello), 1, 0x40, 0, 0})
			},
		} {
			conn := dialFrom(t, c, "198.51.100.66", b)
			go payload(conn)
			if got := readUntilClosed(conn); got.duration > 6*time.Second || len(got.bytes) > 7 || isTimeout(got.err) {
				t.Errorf("%s: closed after %v with %x, %v; want it within 6 s", claim, got.duration, got.bytes, got.err)
			}
			conn.Close()
			time.Sleep(time.Minute) // let the writer notice the closed connection
		}
		if got := b.unauthenticatedSlots.InUse(); got != 0 {
			t.Errorf("%d places are taken", got)
		}
	})
}

// A source counts as a member's source while it is in the member's record, or is the source of its latest
// packet or stream.
func TestSourcesOfMembersAreKnown(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a"), c.node("b").start()
		record := netip.MustParsePrefix("198.51.100.7/32")
		own := netip.PrefixFrom(a.addr.Addr(), 32)
		a.endpoints = []netip.AddrPort{netip.MustParseAddrPort("198.51.100.7:7946"), netip.MustParseAddrPort("198.51.100.7:7947")}
		a.start().addPeers(b)
		known := func(when string, want ...netip.Prefix) {
			t.Helper()
			for _, source := range []netip.Prefix{record, own} {
				if got := b.sources.isMemberSource(source); got != slices.Contains(want, source) {
					t.Errorf("%s: %s is known: %v", when, source, got)
				}
			}
		}
		known("at first")
		b.addPeers(a)
		known("by its record", record)
		a.gossip(b, ackOf(1))
		known("by a packet", record, own)
		a.endpoints = []netip.AddrPort{a.addr}
		a.publishRecord(func(*wire.Record) {})
		b.addPeers(a)
		known("in its next record", own)
		b.sources.recordSource("a", record)
		a.endpoints = []netip.AddrPort{netip.MustParseAddrPort("203.0.113.99:7946")}
		a.publishRecord(func(*wire.Record) {})
		b.addPeers(a)
		known("where it is seen now", record)
		b.sources.recordSource("a", own)
		known("when it is seen elsewhere", own)

		x := c.node("x")
		x.endpoints = a.endpoints
		x.start().addPeers(b)
		if b.sources.isMemberSource(netip.PrefixFrom(x.addr.Addr(), 32)) {
			t.Error("x is known before it came")
		}
		if _, err := x.Sync(t.Context(), b.address()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if !b.sources.isMemberSource(netip.PrefixFrom(x.addr.Addr(), 32)) {
			t.Error("x is not known where its stream came from")
		}
		if got := len(b.sources.members); got != 2 {
			t.Errorf("b follows %d nodes, want 2", got)
		}
	})
}

// Threats K01, N08: an attacker with the preamble key who starts many handshakes does not delay a member
// noticeably.
func TestHandshakesWithAStolenPreambleKeyDelayNoMember(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		hello := clientHello(t)
		var conns attackerConns
		for i := range maxUnauthenticated {
			conns.connect(t, c, 1, attackerAddr(i), b, func() []byte { return append(c.nodes["b"].validPreamble(), hello...) })
		}
		start := time.Now()
		if _, err := a.Sync(t.Context(), b.address()); err != nil || time.Since(start) != 0 {
			t.Errorf("a member: %v after %v", err, time.Since(start))
		}
		for i := range 50 { // the attack continues while the member connects
			conns.connect(t, c, 1, attackerAddr(i), b, func() []byte { return append(c.nodes["b"].validPreamble(), hello...) })
			if _, err := a.Sync(t.Context(), b.address()); err != nil {
				t.Errorf("a member: %v", err)
			}
		}
		conns.closeConns()
		synctest.Wait()
		if got := b.unauthenticatedSlots.InUse(); got != 0 {
			t.Errorf("%d places are taken when all are gone", got)
		}
	})
}
