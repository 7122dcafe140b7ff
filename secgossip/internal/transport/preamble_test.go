package transport

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

func TestPreambleWithAFlippedBitIsRejected(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		b := c.node("b").start()
		preamble := b.validPreamble()
		try := func(says []byte) []byte {
			conn := dialFrom(t, c, "198.51.100.66", b)
			defer conn.Close()
			conn.Write(append(says, clientHello(t)...))
			return readUntilClosed(conn).bytes
		}
		for bit := range len(preamble) * 8 {
			flipped := bytes.Clone(preamble)
			flipped[bit/8] ^= 1 << (bit % 8)
			if got := try(flipped); len(got) != 0 {
				t.Fatalf("with bit %d flipped it is answered with %d bytes", bit, len(got))
			}
		}
		// As a control, the unchanged preamble is accepted exactly once.
		if got := try(preamble); len(got) == 0 {
			t.Error("the preamble as it was is not answered")
		}
		if got := try(preamble); len(got) != 0 {
			t.Errorf("the preamble is answered a second time, with %d bytes", len(got))
		}
	})
}

// The replay is rejected by the cache at first, and later because of its time.
func TestReplayedPreambleIsRejected(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		tap := &tappedNetwork{Network: a.network}
		a.config.Network = tap
		if _, err := a.Sync(t.Context(), b.address()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		recorded := tap.firstBytes(wire.PreambleSize)
		start := time.Now()
		for _, age := range []time.Duration{0, time.Second, wire.PreambleTolerance, 2 * wire.PreambleTolerance, 2*wire.PreambleTolerance + time.Second, time.Hour} {
			time.Sleep(time.Until(start.Add(age)))
			before := b.Counters()
			conn := dialFrom(t, c, a.addr.Addr().String(), b)
			conn.Write(append(bytes.Clone(recorded), clientHello(t)...))
			if got := readUntilClosed(conn); len(got.bytes) != 0 || got.duration != 0 {
				t.Errorf("%v later: answered with %d bytes after %v", age, len(got.bytes), got.duration)
			}
			conn.Close()
			synctest.Wait()
			want := map[string]uint64{"strangers_dropped": 1}
			if age > wire.PreambleTolerance {
				want["knocks_untimely"] = 1
			}
			b.wantCounts(fmt.Sprint(age), before, want)
		}
	})
}

// Threat N10: a preamble is bound to one listener. A recorded preamble gets no answer from another node of
// the same cluster.
func TestPreambleForOneNodeIsRejectedByAnother(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		d := c.node("d").start()
		tap := &tappedNetwork{Network: a.network}
		a.config.Network = tap
		for claim, join := range map[string]memberlist.Address{"by name": b.address(), "by address": {Addr: b.addr.String()}} {
			tap.writtenBytes.Reset()
			if _, err := a.Sync(t.Context(), join); err != nil {
				t.Fatal(err)
			}
			before := d.Counters()
			conn := dialFrom(t, c, a.addr.Addr().String(), d)
			conn.Write(append(bytes.Clone(tap.firstBytes(wire.PreambleSize)), clientHello(t)...))
			if got := readUntilClosed(conn); len(got.bytes) != 0 || got.duration != 0 {
				t.Errorf("%s: answered with %d bytes after %v", claim, len(got.bytes), got.duration)
			}
			conn.Close()
			synctest.Wait()
			d.wantCounts(claim, before, map[string]uint64{"strangers_dropped": 1})
		}
	})
}

// With port mapping, the dialled address differs from the local address. The node accepts the preamble
// because it advertises that address.
func TestPreambleForAnAdvertisedAddressIsAccepted(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a").start(), c.node("b").start()
		outside := netip.MustParseAddrPort("198.51.100.7:17946")
		a.config.Network = &mappedNetwork{Network: a.network, originalAddr: outside, mappedAddr: b.addr}
		seed := memberlist.Address{Addr: outside.String()}
		if _, err := a.Sync(t.Context(), seed); err == nil {
			t.Error("b answers to an address that it does not know as its own")
		}
		b.endpoints = []netip.AddrPort{outside}
		b.publishRecord(func(*wire.Record) {})
		if _, err := a.Sync(t.Context(), seed); err != nil {
			t.Errorf("b does not answer to the address it tells others: %v", err)
		}
	})
}

// mappedNetwork redirects dials from one address to another, like a router with port mapping.
type mappedNetwork struct {
	Network
	originalAddr, mappedAddr netip.AddrPort
}

func (n *mappedNetwork) Dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	if addr == n.originalAddr {
		addr = n.mappedAddr
	}
	return n.Network.Dial(ctx, addr)
}

func TestPreamblesAreCachedWhileTheyAreValid(t *testing.T) {
	start := time.Unix(1_800_000_000, 0)
	for skew := -wire.PreambleTolerance; skew <= wire.PreambleTolerance; skew += 10 * time.Second {
		for first := time.Duration(0); first < 5*wire.PreambleTolerance; first += 7 * time.Second {
			m := newPreambleCache()
			m.addIfNew(wire.Preamble{Millis: 1}, start) // starts the first generation
			seen := start.Add(first)
			preamble := wire.Preamble{Millis: uint64(seen.Add(skew).UnixMilli())}
			if !m.addIfNew(preamble, seen) {
				t.Fatalf("a new preamble after %v is taken for a known one", first)
			}
			for now := seen; !now.After(seen.Add(skew + wire.PreambleTolerance)); now = now.Add(5 * time.Second) {
				if m.addIfNew(preamble, now) {
					t.Fatalf("a preamble of %v is forgotten %v later", skew, now.Sub(seen))
				}
			}
		}
	}
}

func TestPreambleCacheIsBounded(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	m := newPreambleCache()
	for i := range uint64(maxCachedPreambles) {
		if !m.addIfNew(wire.Preamble{Millis: i}, now) {
			t.Fatalf("preamble %d is refused", i)
		}
	}
	if m.addIfNew(wire.Preamble{Millis: maxCachedPreambles}, now) {
		t.Error("one more is accepted: it would not be remembered")
	}
	later := now.Add(2 * wire.PreambleTolerance)
	if !m.addIfNew(wire.Preamble{Millis: maxCachedPreambles}, later) || m.addIfNew(wire.Preamble{Millis: 1}, later) {
		t.Error("after a generation: a new preamble is refused, or an old one accepted")
	}
	if m.addIfNew(wire.Preamble{Millis: maxCachedPreambles}, later.Add(2*wire.PreambleTolerance)) {
		t.Error("a generation later the preamble is forgotten")
	}
	if m.entries.Has(wire.Preamble{Millis: 1}) {
		t.Error("two generations later a preamble is still remembered")
	}
}

// tappedNetwork records the bytes that are written to its dialled connections.
type tappedNetwork struct {
	Network
	writtenBytes bytes.Buffer
}

func (n *tappedNetwork) Dial(ctx context.Context, addr netip.AddrPort) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, addr)
	return &tappedConn{Conn: conn, writtenBytes: &n.writtenBytes}, err
}

func (n *tappedNetwork) firstBytes(size int) []byte { return n.writtenBytes.Bytes()[:size] }

type tappedConn struct {
	net.Conn
	writtenBytes *bytes.Buffer
}

func (c *tappedConn) Write(b []byte) (int, error) {
	c.writtenBytes.Write(b)
	return c.Conn.Write(b)
}
