package secgossip

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/values"
)

// expectCompared checks HasComparedValues of each host.
func (c *cluster) expectCompared(when string, expected bool, hosts ...*host) {
	c.t.Helper()
	for _, h := range hosts {
		if got := h.node.HasComparedValues(); got != expected {
			c.t.Errorf("%s: %s has compared its values: %t, expected %t", when, h.name, got, expected)
		}
	}
}

func TestClusterWithoutValuesComparesThemAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a").start(), c.host("b").start()
		c.expectCompared("before the first join", true, a)
		c.expectCompared("before the first join", false, b)
		b.join(a)
		time.Sleep(100 * time.Millisecond)
		c.expectCompared("after the join", true, a, b)
		b.crash()
		b.start()
		time.Sleep(time.Second)
		c.expectCompared("after a restart", true, b)
	})
}

// Handlers run after a sync with any member, but both hosts have missed the same value.
func TestValuesMayBeOutdatedUntilAKeeperReturns(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		alice := c.client("alice", "event:*")
		alice.setValue(a, "deploy", "v1")
		c.stopInTurn(b, d)
		alice.setValue(a, "deploy", "v2")
		a.crash()
		b.start()
		d.start()
		b.awaitCurrentValue("v1", 15*time.Second)
		time.Sleep(2 * values.StartWait)
		c.expectCompared("without a keeper", false, b, d)
		a.start()
		time.Sleep(5 * time.Second)
		c.expectCompared("with a keeper", true, a, b, d)
		c.wantValues("with a keeper", "deploy=v2", a, b, d)
	})
}

func TestKeeperThatStartsAlone(t *testing.T) {
	t.Run("only_keeper_trusts_its_values_after_the_wait", func(t *testing.T) {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b, d := c.startThree()
			c.client("alice", "event:*").setValue(a, "deploy", "v1")
			for _, h := range []*host{a, b, d} {
				h.crash()
			}
			a.start()
			time.Sleep(values.StartWait - time.Second)
			c.expectCompared("during the wait", false, a)
			time.Sleep(2 * time.Second)
			c.expectCompared("after the wait", true, a)
		})
	})
	t.Run("second_keeper_waits_for_a_member", func(t *testing.T) {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, k, d := c.startWithSecondKeeper()
			c.stopInTurn(k)
			c.client("alice", "event:*").setValue(a, "deploy", "v1")
			a.crash()
			c.isolate(k)
			k.start()
			time.Sleep(2 * values.StartWait)
			c.expectCompared("alone", false, k)
			c.net.Heal()
			time.Sleep(time.Minute)
			c.expectCompared("with a member", true, k, d)
			c.wantValues("with a member", "deploy=v1", k)
		})
	})
}

func TestHostWithoutAStreamToTheKeeperComparesDigests(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		a.behindNAT(b, d)
		d.behindNAT(a, b)
		b.start()
		a.start().join(b)
		d.start().join(b)
		time.Sleep(time.Minute)
		c.expectCompared("after a minute", true, d)
	})
}
