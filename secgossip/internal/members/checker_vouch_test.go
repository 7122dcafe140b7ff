package members

import (
	"testing"
	"testing/synctest"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Threat C08: a member can make this node relay only a few vouch requests each second.
func TestRelayedVouchesAreLimited(t *testing.T) {
	inBubble(t, "abd", func(t *testing.T, c *cluster) {
		a, b, d := c.nodes["a"], c.nodes["b"], c.nodes["d"]
		question := wire.Vouch{Step: wire.VouchAsk, Peer: b.peer(d).Origin().Node}.Append(nil)
		for range 100 {
			if err := a.Send(a.peer(b), wire.PacketVouch, question); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		if got := d.vouchCount.Load(); got == 0 || got > 20 {
			t.Errorf("of a hundred questions %d were passed on, want some and few", got)
		}
	})
}
