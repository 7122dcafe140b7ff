package members

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// Threat C02: each member that has a suspicion sends it directly to the suspect, independently of gossip.
func TestSuspectIsSentTheSuspicion(t *testing.T) {
	inBubble(t, "abd", func(t *testing.T, c *cluster) {
		a, b, d := c.nodes["a"], c.nodes["b"], c.nodes["d"]
		suspicion := newSuspicion("d", "a", 1)
		a.gossip(b, suspicion)
		if got := d.countRead(suspicion); got != 2 {
			t.Errorf("d was sent it %d times at once, want by a, and by b which has heard it", got)
		}
		a.gossip(b, suspicion)
		if got := d.countRead(suspicion); got != 0 {
			t.Errorf("d was sent it %d times more when a repeated it", got)
		}
		time.Sleep(10*time.Second + time.Second/2)
		if got, want := d.countRead(suspicion), 10+maxReminders-1; got != want {
			t.Errorf("d was sent it %d times more in ten seconds, want %d: once a second by a, and by b at first", got, want)
		}
		a.gossip(b, newDeath("d", "a"))
		time.Sleep(time.Minute)
		if got := d.countRead(suspicion); got != 0 {
			t.Errorf("d was sent it %d times more when a had given it up", got)
		}
	})
}

// The accuser continues after maxReminders, so a member that returns from an outage can still refute the
// suspicion.
func TestSuspectThatWasCutOffIsSentTheSuspicion(t *testing.T) {
	inBubble(t, "abd", func(t *testing.T, c *cluster) {
		a, b, d := c.nodes["a"], c.nodes["b"], c.nodes["d"]
		d.isCutOff.Store(true)
		a.gossip(b, newSuspicion("d", "a", 1))
		time.Sleep(2 * maxReminders * time.Second)
		d.isCutOff.Store(false)
		time.Sleep(2 * time.Second)
		if d.countRead(newSuspicion("d", "a", 1)) == 0 {
			t.Error("d was not sent it")
		}
	})
}

// Threat C02: an attacker may forge connection refusals for d. The refutation of d still arrives in time,
// because other members spread both messages immediately.
func TestSuspicionAndRefutationAreSpreadAtOnce(t *testing.T) {
	inBubble(t, "abde", func(t *testing.T, c *cluster) {
		a, b, d, e := c.nodes["a"], c.nodes["b"], c.nodes["d"], c.nodes["e"]
		suspicion, alive := newSuspicion("d", "a", 1), newAlive(c, "d", 2)
		a.gossip(b, suspicion)
		if e.countRead(suspicion) == 0 {
			t.Error("e did not hear from b that d is suspect")
		}
		d.gossip(b, alive)
		if a.countRead(alive) == 0 {
			t.Error("a did not hear from b that d is alive")
		}
	})
}

// Without the tested rule, a hundred agents on one busy host would overload it.
func TestStarvedNodeSpreadsOnlyItsOwnSuspicions(t *testing.T) {
	for _, row := range []struct {
		starved bool
		from    string
		want    bool
	}{{false, "a", true}, {true, "a", false}, {true, "b", true}} {
		inBubble(t, "abde", func(t *testing.T, c *cluster) {
			b := c.nodes["b"]
			b.isStarved.Store(row.starved)
			before := b.untrackedCount.Load()
			b.updateSuspicions(must(guard.CheckPacket(newSuspicion("d", row.from, 1), row.from))(t), row.from == "b")
			if passedOn := b.untrackedCount.Load() > before; passedOn != row.want {
				t.Errorf("starved %t, a suspicion of %s: passed on %t, want %t", row.starved, row.from, passedOn, row.want)
			}
		})
	}
}

func TestOverloadedNodeSendsASuspicionOnlyToTheSuspect(t *testing.T) {
	inBubble(t, "abde", func(t *testing.T, c *cluster) {
		b := c.nodes["b"]
		b.isOverloaded.Store(true)
		before := b.untrackedCount.Load()
		b.updateSuspicions(must(guard.CheckPacket(newSuspicion("d", "a", 1), "a"))(t), false)
		if got := b.untrackedCount.Load() - before; got != 1 {
			t.Errorf("sent %d packets, want 1", got)
		}
	})
}

// Threat C02: refused connections count only while the suspicion is open, and only if both dials are refused.
func TestSuspectIsDeclaredDeadWhenItsHostRefusesTwice(t *testing.T) {
	refuseFor := func(d time.Duration) func(b *node) {
		return func(b *node) {
			begun := time.Now()
			b.refusesFunc.Store(func() bool { return time.Since(begun) < d })
		}
	}
	for claim, test := range map[string]struct {
		happens func(b *node)
		want    int
	}{
		"its agent has ended": {refuseFor(time.Hour), 1},
		"it runs":             {refuseFor(0), 0},
		"it has contradicted": {func(b *node) {
			refuseFor(time.Hour)(b)
			b.gossip(b.c.nodes["a"], newAlive(b.c, "b", 2))
		}, 0},
		"it starts again in between": {refuseFor(600 * time.Millisecond), 0},
	} {
		inBubble(t, "ab", func(t *testing.T, c *cluster) {
			a, b := c.nodes["a"], c.nodes["b"]
			a.TrackSentPacket(a.peer(b), newSuspicion("b", "a", 1))
			test.happens(b)
			time.Sleep(time.Second)
			want := guard.EncodePacket([]guard.Message{guard.NewDeadMessage(guard.Message{Node: "b", Incarnation: 1}, "a")})
			if got := a.countRead(want); got != test.want {
				t.Errorf("%s: memberlist reads %d times that it is dead, want %d", claim, got, test.want)
			}
		})
	}
}

// Reminders stop after suspicionLifetime. The same suspicion then counts as new.
func TestSuspicionIsForgotten(t *testing.T) {
	inBubble(t, "abd", func(t *testing.T, c *cluster) {
		a, b, d := c.nodes["a"], c.nodes["b"], c.nodes["d"]
		a.gossip(b, newSuspicion("d", "a", 1))
		time.Sleep(2 * suspicionLifetime)
		d.countRead(nil)
		time.Sleep(time.Hour)
		if got := d.countRead(newSuspicion("d", "a", 1)); got != 0 || len(a.suspects.listSuspects()) != 0 {
			t.Errorf("d was reminded %d times an hour later", got)
		}
		a.gossip(b, newSuspicion("d", "a", 1))
		if d.countRead(newSuspicion("d", "a", 1)) == 0 {
			t.Error("a suspicion that comes again later is not sent to d")
		}
	})
}
