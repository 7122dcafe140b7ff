package secgossip

import (
	"context"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// A script bans several nodes with a short timeout each, while a live member cannot save epochs. So all these
// rotations are interrupted. Later rotations must still complete.
func TestInterruptedRotationsDoNotBlockLaterRotations(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b", pki.RoleKeeper), c.host("d")
		disk, _ := d.useKeyringDisk()
		a.start()
		b.start().join(a)
		d.start().join(a)
		c.settle()
		disk.fill()
		for _, name := range []string{"v", "w", "x", "y", "z"} {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			if _, err := b.node.Revoke(ctx, RevocationRequest{Verb: VerbBan, Name: name}); err == nil {
				t.Errorf("the new epoch for %s is in use: the test setup is wrong", name)
			}
			cancel()
		}
		disk.freeSpace()
		time.Sleep(2 * time.Minute)
		c.wantConverged(a, b, d)
		if got := mustPrimary(a); got == 1 {
			t.Error("epoch 1 is still in use")
		}
		for _, h := range []*host{a, b} {
			c.rotate(h)
		}
	})
}

// A rotation reuses an epoch that an operator has installed. After a delayed member follows, the old epoch is
// removed as usual.
func TestRotationCompletesAManuallyInstalledEpoch(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		disk, _ := d.useKeyringDisk()
		a.start()
		b.start().join(a)
		d.start().join(a)
		c.settle()
		if _, err := a.node.Install(t.Context(), ignoreProgress); err != nil {
			t.Fatal(err)
		}
		disk.fill()
		c.rotate(a)
		disk.freeSpace()
		time.Sleep(2 * time.Minute)
		for _, h := range []*host{a, b, d} {
			if got := h.epochs(); got != "2*" {
				t.Errorf("%s holds %q, want %q", h.name, got, "2*")
			}
		}
	})
}
