package secgossip

import (
	"sync/atomic"
	"testing"
	"time"
)

// timeUntilFailed returns how long it takes until a member has failed for two others.
func timeUntilFailed(gone, a, b *host) time.Duration {
	begin := time.Now()
	if !a.awaitStatus(gone.name, StatusFailed) || !b.awaitStatus(gone.name, StatusFailed) {
		gone.c.t.Fatalf("%s has not failed", gone.name)
	}
	return time.Since(begin)
}

// A host refuses connections where no agent runs. One that is silent may come back: memberlist
// suspects it for 4 seconds at least.
func TestCrashedAgentFailsSoonerThanASilentHost(t *testing.T) {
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

// Somebody on the way refuses connections in the name of d, lets no packet pass, and a member says
// that d is dead. But the others hear d, which contradicts.
func TestRefusedConnectionsAloneFailNobody(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		all := c.startHosts(5)
		a, liar, d := all[1], all[3], all[4]
		var refused atomic.Bool
		a.stop()
		a.settings = func(config *Config) { config.Network = datagramsOnly{config.Network, &refused} }
		a.start().join(all[0])
		c.settle()
		c.net.Delay(10*time.Millisecond, 50*time.Millisecond)
		refused.Store(true)
		c.net.BlockUDP(a.addr.Addr(), d.addr.Addr())
		c.net.BlockUDP(d.addr.Addr(), a.addr.Addr())
		for range 10 {
			liar.sendDeadClaims(a, d)
			time.Sleep(time.Second)
		}
		if got := a.failures(); got != "" {
			t.Errorf("a was told %q", got)
		}
	})
}
