package members

import (
	"testing"
	"time"
)

// Threat C02: a member that has missed a refutation receives it directly from the suspected node.
func TestSuspicionOfAnEarlierIncarnationIsAnswered(t *testing.T) {
	inBubble(t, "abd", func(t *testing.T, c *cluster) {
		a, b, d := c.nodes["a"], c.nodes["b"], c.nodes["d"]
		before, now := newAlive(c, "b", 1), newAlive(c, "b", 2)
		b.gossip(a, before)
		a.countRead(before)
		a.gossip(b, newSuspicion("b", "a", 1))
		if got := a.countRead(before); got != 0 {
			t.Errorf("b answered %d times what its memberlist will contradict", got)
		}
		a.isCutOff.Store(true)
		b.gossip(d, now) // a misses this refutation
		a.isCutOff.Store(false)
		time.Sleep(time.Minute) // a keeps sending its suspicion to b
		if got := a.countRead(now); got != 1 {
			t.Errorf("b answered %d times, want once", got)
		}
		a.gossip(b, newSuspicion("b", "a", 1))
		a.gossip(b, newSuspicion("b", "a", 1))
		if got := a.countRead(now); got != 1 {
			t.Errorf("b answered two suspicions at once %d times, want once", got)
		}
	})
}

// Threat C02: memberlist refutes a suspicion only once, and its queue may delay the refutation. The node then
// announces again that it is alive.
func TestUnsentRefutationIsRepeated(t *testing.T) {
	inBubble(t, "ab", func(t *testing.T, c *cluster) {
		a, b := c.nodes["a"], c.nodes["b"]
		b.gossip(a, newAlive(c, "b", 1))
		expectRepeat := func(want bool) {
			t.Helper()
			time.Sleep(5 * time.Second)
			if got := b.repeats.Swap(0) > 0; got != want {
				t.Errorf("b is to say again that it is alive: %t, want %t", got, want)
			}
		}
		expectRepeat(false)
		a.gossip(b, newSuspicion("b", "a", 1))
		b.gossip(a, newAlive(c, "b", 2))
		expectRepeat(false)
		a.gossip(b, newSuspicion("b", "a", 2))
		expectRepeat(true)
	})
}
