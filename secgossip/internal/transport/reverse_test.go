package transport

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// requestValues returns nil if a stream for values opens. The nodes of these tests refuse that purpose after the sync.
func requestValues(from, to *node) error {
	ctx := from.c.t.Context()
	return from.WithStream(ctx, from.peerOf(to), wire.PurposeValues, 12*time.Second, func(conn net.Conn) error {
		_, _, err := wire.ReadFrame(conn, wire.FrameValues)
		if refusal, ok := errors.AsType[wire.Refusal](err); ok && refusal.Code == wire.RefusedUnknown {
			return nil
		}
		return errors.Join(errors.New("no refusal"), err)
	})
}

func TestMemberThatAcceptsNoConnectionDialsOnRequest(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, firewall := c.pairWithFirewall()
		a.addPeers(b)
		b.addPeers(a)
		firewall.isRejecting.Store(true)
		if err := requestValues(a, b); err != nil {
			t.Errorf("got %v, want a stream that b has dialled", err)
		}
		b.stop()
		begin := time.Now()
		if err := requestValues(a, b); !errors.Is(err, syscall.ECONNREFUSED) || time.Since(begin) > 2*time.Second {
			t.Errorf("after a stop: got %v after %v, want the error of the dial within 2s", err, time.Since(begin))
		}
	})
}

// A member may dial for a request that is no longer needed. That stream waits a moment for another caller.
func TestEarlierSyncDoesNotCountForANewRequest(t *testing.T) {
	for _, isReachable := range []bool{true, false} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b, firewall := c.pairWithFirewall()
			a.addPeers(b)
			b.addPeers(a)
			time.Sleep(time.Minute)
			firewall.isRejecting.Store(true)
			must(0, a.Send(a.peerOf(b), wire.PacketReverse, nil))(t)
			time.Sleep(reverseDelay / 2)
			if !isReachable {
				c.net.Block(a.addr.Addr(), b.addr.Addr())
			}
			if err := a.RequestSync(t.Context(), a.peerOf(b), 10*time.Second); (err == nil) != isReachable {
				t.Errorf("member is reachable: %v; got the error %v", isReachable, err)
			}
		})
	}
}

// refusedDials is a network that refuses and counts all dials.
type refusedDials struct {
	Network
	count atomic.Int64
}

func (n *refusedDials) Dial(context.Context, netip.AddrPort) (net.Conn, error) {
	n.count.Add(1)
	return nil, syscall.ECONNREFUSED
}

func TestRequestsOfAMemberCauseOneFailedDialPerSecond(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a"), c.node("b")
		dials := &refusedDials{Network: b.network}
		b.network = dials
		a.start().addPeers(b.start())
		b.addPeers(a)
		time.Sleep(time.Minute)
		before := dials.count.Load()
		for range 150 {
			must(0, a.Send(a.peerOf(b), wire.PacketReverse, nil))(t)
			time.Sleep(10 * time.Millisecond)
		}
		if got := dials.count.Load() - before; got != 2 {
			t.Errorf("150 requests in 1.5s have caused %d dials, want 2", got)
		}
	})
}

func TestSlowSyncIsNotLimitedToTheShareOfOneEndpoint(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.node("a").start(), c.node("b").start()
		b.publishRecord(func(r *wire.Record) {
			r.Endpoints = append(r.Endpoints,
				netip.MustParseAddrPort("192.0.2.1:7946"), netip.MustParseAddrPort("192.0.2.2:7946"))
		})
		a.addPeers(b)
		c.net.SetDelay(500*time.Millisecond, 500*time.Millisecond)
		if err := requestValues(a, b); err != nil {
			t.Errorf("got %v, want a stream", err)
		}
	})
}
