package secgossip

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/ledger"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// shareSkewedClock gives hosts one clock, which can be set wrong for all of them at once.
func shareSkewedClock(hosts ...*host) (ahead func(time.Duration)) {
	var clocks []*atomic.Int64
	for _, h := range hosts {
		clock, _ := h.skewClock()
		clocks = append(clocks, clock)
	}
	return func(d time.Duration) {
		for _, clock := range clocks {
			clock.Store(int64(d))
		}
	}
}

// All clocks are ahead for two hours, in which epochs are made. When they are right again, rotations go on,
// an evicted node is left behind, and a newcomer gets the epoch in use.
func TestRotationsContinueAfterAllClocksWereAhead(t *testing.T) {
	long(t)
	for _, wrong := range []time.Duration{time.Hour, 48 * time.Hour} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b, d, x := c.host("a"), c.host("b"), c.host("d"), c.host("x")
			ahead := shareSkewedClock(a, b, d, x)
			a.start()
			for _, h := range []*host{b, d, x} {
				h.start().join(a)
			}
			c.settle()
			ahead(wrong)
			time.Sleep(2 * time.Hour)
			ahead(0)
			time.Sleep(time.Minute)
			for _, e := range b.node.Epochs() {
				if e.Created.After(time.Now()) {
					t.Errorf("%v ahead: a minute after the clocks are right b holds epoch %d of %v from now", wrong, e.Number, time.Until(e.Created))
				}
			}
			before := a.fingerprint()
			if revoked := a.revoke(VerbEvict, "x"); len(revoked.Missing) > 0 {
				t.Errorf("%v ahead: after x was evicted %q lack the new epoch", wrong, revoked.Missing)
			}
			late := c.host("late").start().join(b)
			time.Sleep(time.Minute)
			if got := primaryEpochs(a, b, d, late); len(got) != 1 || strings.HasSuffix(got[0], before) {
				t.Errorf("%v ahead: they seal with %q, want one epoch that x, which has %s, does not", wrong, got, before)
			}
		})
	}
}

// The clock of a lone node was ahead until its time server answered. The second node gets an epoch all the same.
func TestSecondNodeGetsAnEpochAfterTheClockOfTheFirstWasAhead(t *testing.T) {
	for _, wrong := range []time.Duration{2 * time.Hour, 48 * time.Hour} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b := c.host("a"), c.host("b")
			ahead := shareSkewedClock(a)
			a.start()
			ahead(wrong)
			time.Sleep(time.Minute)
			ahead(0)
			time.Sleep(time.Minute)
			b.start().join(a)
			time.Sleep(time.Minute)
			c.wantConverged(a, b)
		})
	}
}

// A keeper whose clock is ahead starts where it reaches nobody, and makes epochs. When its clock is right again the others
// refuse these epochs, so the keepers that act before it see nothing to do.
func TestKeeperReplacesTheEpochsThatItMadeWhileItsClockWasAhead(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, k := c.host("a"), c.host("b", pki.RoleKeeper), c.host("k", pki.RoleKeeper)
		ahead := shareSkewedClock(k)
		a.start()
		b.start().join(a)
		k.start().join(a)
		c.settle()
		k.crash()
		ahead(2 * time.Hour)
		k.start()
		c.rotate(k)
		c.rotate(k)
		c.rotate(a)
		ahead(0)
		time.Sleep(30 * time.Second)
		c.wantConverged(a, b, k)
	})
}

// The clock of a keeper that starts alone may be behind. It must not replace an epoch that only seems to be
// from the future.
func TestLoneKeeperWhoseClockIsBehindReplacesNoEpoch(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a := c.host("a")
		time.Sleep(time.Hour)
		ahead := shareSkewedClock(a)
		a.start()
		c.rotate(a)
		a.stop()
		ahead(-30 * time.Minute)
		a.start()
		time.Sleep(time.Minute)
		if got := a.epochs(); got != "2*" {
			t.Errorf("a holds %q, want %q", got, "2*")
		}
	})
}

// A keeper evicts a node while all clocks are ahead, and is killed before it makes the new epoch. Then the clocks are
// set right. Another keeper makes that epoch soon, and not when the time of the eviction has come.
func TestEpochFollowsARevocationFromWhenClocksWereAhead(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, x := c.host("a"), c.host("k", pki.RoleKeeper), c.host("x")
		ahead := shareSkewedClock(a, k, x)
		a.start()
		for _, h := range []*host{k, x} {
			h.start().join(a)
		}
		c.settle()
		ahead(30 * time.Minute)
		time.Sleep(time.Minute) // until each has read the others' clocks again
		must(k.node.rotator.Enact(Order{Verb: VerbEvict, Name: "x"}, time.Now().Add(30*time.Minute)))(t)
		time.Sleep(time.Second)
		k.crash()
		ahead(0)
		time.Sleep(2 * time.Minute)
		if got := mustPrimary(a); got != 2 {
			t.Errorf("two minutes later a seals with epoch %d, want 2", got)
		}
	})
}

// A node is banned while all clocks are ahead. Newcomers do not let it in either, and the ban can be lifted.
func TestBanFromWhenClocksWereAheadHoldsAndCanBeLifted(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, x := c.host("a"), c.host("b"), c.host("x")
		ahead := shareSkewedClock(a, x)
		a.start()
		x.start().join(a)
		c.settle()
		ahead(48 * time.Hour)
		time.Sleep(time.Minute)
		a.revoke(VerbBan, "x")
		ahead(0)
		time.Sleep(time.Minute)
		b.start().join(a)
		x.wantRefusedAt("by a newcomer", b)
		x.stop()
		a.revoke(VerbUnban, "x")
		x.resetState()
		c.issue(x, "x")
		x.start().join(b)
		c.settle()
		c.wantConverged(a, b, x)
	})
}

// A node is evicted while all clocks are ahead. What is issued to it afterwards counts as issued before, until
// the eviction is lifted like a ban.
func TestEvictionFromWhenClocksWereAheadCanBeLifted(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, x := c.host("a"), c.host("x")
		ahead := shareSkewedClock(a, x)
		a.start()
		x.start().join(a)
		c.settle()
		ahead(48 * time.Hour)
		time.Sleep(time.Minute)
		a.revoke(VerbEvict, "x")
		ahead(0)
		time.Sleep(time.Minute)
		x.stop()
		x.resetState()
		c.issue(x, "x")
		x.start().wantRefusedAt("issued again", a)
		x.stop()
		a.revoke(VerbUnban, "x")
		x.resetState()
		c.issue(x, "x")
		x.start().join(a)
		c.settle()
		c.wantConverged(a, x)
	})
}

// Threat K17: one stolen keeper unbans another, as far ahead as may be. The root evicts that one all the same.
func TestRootReplacesARevocationThatIsDatedAhead(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, thief := c.host("a"), c.host("k", pki.RoleKeeper), c.host("thief", pki.RoleKeeper)
		a.start()
		k.start().join(a)
		c.settle()
		mild := evictionOf(k, 0)
		mild.Verb, mild.Issued, mild.Before = wire.VerbUnban, time.Now().Add(ledger.MaxRevocationAhead-time.Minute), time.Now().Add(-24*time.Hour)
		a.node.revocations.Learn(c.signRevocation(thief, mild))
		if got := len(a.node.Revocations()); got != 1 {
			t.Fatalf("a knows %d revocations, want that of the thief", got)
		}
		a.node.rejoin.Save()
		known := ReadKnown(a.state, c.trust(), time.Now())
		signed, _, err := known.RevokeByRoot(c.root, Order{Verb: VerbEvict, Name: "k"}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := a.node.TakeRevocations(t.Context(), signed); err != nil {
			t.Error(err)
		}
		k.wantRefused("evicted by the root", a)
	})
}
