package secgossip

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"
)

func TestThreeNodesFindEachOther(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		for _, h := range []*host{a, b, d} {
			if got, want := h.statuses(), "a alive, b alive, d alive"; got != want {
				t.Errorf("%s sees %q, want %q", h.name, got, want)
			}
		}
	})
}

func TestTagsReachTheOthers(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		a.start("role", "web", "zone", "x=1,y")
		b.start().join(a)
		c.settle()
		for _, m := range b.node.Members() {
			if m.Name == "a" && (m.Tags["role"] != "web" || m.Tags["zone"] != "x=1,y") {
				t.Errorf("b sees tags %v of a", m.Tags)
			}
		}
	})
}

func TestCrashedNodeIsDeclaredFailed(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		d.crash()
		time.Sleep(time.Minute)
		for _, h := range []*host{a, b} {
			if got, want := h.statuses(), "a alive, b alive, d failed"; got != want {
				t.Errorf("%s sees %q, want %q", h.name, got, want)
			}
			if !slices.Contains(h.observations.memberEvents(), "member-failed d") {
				t.Errorf("%s received %v", h.name, h.observations.memberEvents())
			}
		}
	})
}

func TestNodeThatLeavesIsNotCalledFailed(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		if err := d.node.Leave(); err != nil {
			t.Fatal(err)
		}
		c.settle()
		d.stop()
		time.Sleep(time.Minute)
		for _, h := range []*host{a, b} {
			if got, want := h.statuses(), "a alive, b alive, d left"; got != want {
				t.Errorf("%s sees %q, want %q", h.name, got, want)
			}
			if slices.Contains(h.observations.memberEvents(), "member-failed d") {
				t.Errorf("%s received %v", h.name, h.observations.memberEvents())
			}
		}
	})
}

func TestNodeThatLeftComesBack(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		if err := d.node.Leave(); err != nil {
			t.Fatal(err)
		}
		c.settle()
		d.stop()
		time.Sleep(time.Minute)
		d.start().join(a)
		c.settle()
		if got, want := b.statuses(), "a alive, b alive, d alive"; got != want {
			t.Errorf("b sees %q, want %q", got, want)
		}
	})
}

func TestNodeThatLeftMayComeBackAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		if err := d.node.Leave(); err != nil {
			t.Fatal(err)
		}
		d.stop()
		time.Sleep(time.Millisecond) // a real restart takes at least a millisecond
		d.start().join(a)
		c.settle()
		for _, h := range []*host{a, b, d} {
			if got, want := h.statuses(), "a alive, b alive, d alive"; got != want {
				t.Errorf("%s sees %q, want %q", h.name, got, want)
			}
		}
	})
}

func TestRestartedNodeIsAliveAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		d.crash()
		d.start().join(a)
		c.settle()
		for _, h := range []*host{a, b, d} {
			if got, want := h.statuses(), "a alive, b alive, d alive"; got != want {
				t.Errorf("%s sees %q, want %q", h.name, got, want)
			}
		}
		time.Sleep(time.Minute)
		if slices.Contains(b.observations.memberEvents(), "member-failed d") {
			t.Errorf("b received %v: the packets of the new start were not understood", b.observations.memberEvents())
		}
	})
}

// If a host's clock was ahead in an earlier run, its new records have lower sequence numbers than the
// cluster's copy. The node must sign a higher number, or members would ignore it.
func TestNodeWithItsClockSetBackCanRejoin(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		// Simulate the earlier run with a record from an hour ahead.
		raw := d.record(uint64(time.Now().Add(time.Hour).UnixMilli()))
		for _, h := range []*host{a, b} {
			if _, err := h.node.roster.Admit(raw, time.Now()); err != nil {
				t.Fatal(err)
			}
		}
		d.crash()
		d.start().join(a)
		time.Sleep(time.Minute)
		if got, want := b.statuses(), "a alive, b alive, d alive"; got != want {
			t.Errorf("b sees %q, want %q", got, want)
		}
		if peer := b.node.roster.Get("d"); peer.Record.Boot != d.node.localRecord.Boot() {
			t.Error("b still holds the record of d's earlier life")
		}
	})
}

func TestMemberOfAnotherClusterCannotJoin(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		other := newCluster(t, "demo") // same cluster name, different root key
		other.net.Close()
		other.net = c.net
		defer func() {
			for _, h := range other.hosts {
				h.stop()
			}
		}()
		x := other.host("x")
		x.addr = c.host("spare").addr
		x.start()
		if n, err := x.node.Join(t.Context(), []string{a.addr.String()}); err == nil {
			t.Errorf("joined %d nodes of another cluster", n)
		}
		c.settle()
		if got, want := a.statuses(), "a alive"; got != want {
			t.Errorf("a sees %q, want %q", got, want)
		}
		if got := a.node.transport.Counters()["strangers_dropped"]; got == 0 {
			t.Error("the unauthenticated peer was not counted")
		}
	})
}

func TestJoinFailsForInvalidOrSilentAddresses(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		for _, address := range []string{"203.0.113.77:7946", "203.0.113.77:notaport", "203.0.113.77:0", "203.0.113.77:65536", ":7946", ""} {
			if n, err := a.node.Join(t.Context(), []string{address}); err == nil {
				t.Errorf("%q: joined %d nodes", address, n)
			}
		}
	})
}

// Each dead address takes 4 seconds to fail.
func TestDeadAddressesDoNotDelayAJoin(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a").start(), c.host("b").start()
		var addresses []string
		for _, name := range []string{"d", "e", "f", "g"} {
			dead := c.host(name)
			c.net.Block(b.addr.Addr(), dead.addr.Addr())
			addresses = append(addresses, dead.addr.String())
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if n, err := b.node.Join(ctx, append(addresses, a.addr.String(), a.addr.String())); n != 2 || err != nil {
			t.Errorf("got %d answers and error %v within a second, want 2 answers", n, err)
		}
	})
}

// Without the context, an unresponsive address would take 4 seconds.
func TestJoinEndsWithItsContext(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, silent := c.host("a").start(), c.host("b")
		c.net.Block(a.addr.Addr(), silent.addr.Addr())
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		begun, address := time.Now(), silent.addr.String()
		_, err := a.node.Join(ctx, []string{address, address, address})
		if took := time.Since(begun); took > time.Second || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v after %v, want %v after 300 ms", err, took, context.DeadlineExceeded)
		}
	})
}

func TestClosedNodeReturnsErrClosed(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		node := a.node
		a.stop()
		begun := time.Now()
		_, joining := node.Join(t.Context(), []string{a.addr.String()})
		_, updating := node.UpdateTags(map[string]string{"a": "b"}, nil)
		for _, err := range []error{joining, updating, node.SetTags(nil)} {
			if !errors.Is(err, ErrClosed) {
				t.Errorf("got %v, want %v", err, ErrClosed)
			}
		}
		if took := time.Since(begun); took > 0 {
			t.Errorf("that took %v", took)
		}
	})
}

func TestLossOfOnePacketInFiveFailsNobody(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		c.net.SetLossRate(0.2)
		time.Sleep(10 * time.Minute)
		for _, h := range []*host{a, b, d} {
			for _, event := range h.observations.memberEvents() {
				if event[:len("member-failed")] == "member-failed" {
					t.Errorf("%s received %q", h.name, event)
				}
			}
		}
	})
}

func TestPartitionHeals(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		c.net.Block(a.addr.Addr(), d.addr.Addr())
		c.net.Block(d.addr.Addr(), a.addr.Addr())
		c.net.Block(b.addr.Addr(), d.addr.Addr())
		c.net.Block(d.addr.Addr(), b.addr.Addr())
		time.Sleep(20 * time.Second)
		if got, want := a.statuses(), "a alive, b alive, d failed"; got != want {
			t.Errorf("during the partition a sees %q, want %q", got, want)
		}
		c.net.Unblock(a.addr.Addr(), d.addr.Addr())
		c.net.Unblock(d.addr.Addr(), a.addr.Addr())
		c.net.Unblock(b.addr.Addr(), d.addr.Addr())
		c.net.Unblock(d.addr.Addr(), b.addr.Addr())
		time.Sleep(time.Minute)
		if got, want := a.statuses(), "a alive, b alive, d alive"; got != want {
			t.Errorf("after the partition a sees %q, want %q", got, want)
		}
	})
}

func TestAllNodesMayLeaveAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		var group sync.WaitGroup
		for _, h := range []*host{a, b, d} {
			group.Go(func() {
				if err := h.node.Leave(); err != nil {
					t.Errorf("%s: %v", h.name, err)
				}
			})
		}
		group.Wait()
	})
}

// A host is reinstalled under a new name at its old address.
func TestNewNameAtAnOldAddressIsASeparateMember(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		d.crash()
		e := c.host("e")
		e.addr = d.addr
		e.start().join(a)
		time.Sleep(30 * time.Second)
		for _, h := range []*host{a, b, e} {
			if got, want := h.statuses(), "a alive, b alive, d failed, e alive"; got != want {
				t.Errorf("%s sees %q, want %q", h.name, got, want)
			}
		}
		if err := c.client("memo", "event:*").fire(b, "deploy", "v1"); err != nil {
			t.Fatal(err)
		}
		c.settle()
		if got := e.observations.names(); len(got) != 1 {
			t.Errorf("e got %d events, want 1", len(got))
		}
	})
}

func TestNodeMayBeClosedTwice(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a").start()
		for range 2 {
			if err := a.node.Close(); err != nil {
				t.Errorf("got %v", err)
			}
		}
	})
}
