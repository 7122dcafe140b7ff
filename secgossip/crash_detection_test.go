package secgossip

import (
	"sync/atomic"
	"testing"
	"time"
)

// timeUntilFailed waits until a and b have marked a member as failed, and returns the time that this took.
func timeUntilFailed(gone, a, b *host) time.Duration {
	begin := time.Now()
	if !a.awaitStatus(gone.name, StatusFailed) || !b.awaitStatus(gone.name, StatusFailed) {
		gone.c.t.Fatalf("%s has not failed", gone.name)
	}
	return time.Since(begin)
}

// A host whose agent has crashed refuses connections, which confirms the failure. A silent host may return,
// so memberlist suspects it for at least 4 seconds.
func TestCrashedAgentFailsSoonerThanASilentHost(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		c.net.Block(a.addr.Addr(), d.addr.Addr())
		c.net.Block(b.addr.Addr(), d.addr.Addr())
		if took := timeUntilFailed(d, a, b); took < 5*time.Second {
			t.Errorf("a silent host has failed after %v", took)
		}
		c.net.Heal()
		time.Sleep(time.Minute)
		b.crash()
		if took := timeUntilFailed(b, a, d); took > 5*time.Second {
			t.Errorf("a crashed agent has failed after %v", took)
		}
	})
}

// An attacker on the path refuses connections in the name of d and drops its packets, and a member reports d
// as dead. The other members still reach d, which refutes the report.
func TestRefusedConnectionsAloneFailNobody(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(5)
		a, liar, d := all[1], all[3], all[4]
		var refused atomic.Bool
		a.stop()
		a.settings = func(config *Config) { config.Network = datagramsOnly{config.Network, &refused} }
		a.start().join(all[0])
		c.settle()
		c.net.SetDelay(10*time.Millisecond, 50*time.Millisecond)
		refused.Store(true)
		c.net.BlockUDP(a.addr.Addr(), d.addr.Addr())
		c.net.BlockUDP(d.addr.Addr(), a.addr.Addr())
		for range 10 {
			liar.sendDeadClaims(a, d)
			time.Sleep(time.Second)
		}
		if got := a.failures(); got != "" {
			t.Errorf("a received %q", got)
		}
	})
}
