package secgossip

import (
	"testing"
	"time"
)

func TestGossipSpreadsARestartThatNoMemberHasNoticed(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		w := newWeakCluster(c, ProfileLAN, 20*time.Millisecond).grow(10)
		h := w.all[7]
		h.crash()
		h.start()
		time.Sleep(4 * time.Second)
		for _, other := range w.all {
			if got := other.claimedIncarnation(h); got < 2 {
				t.Errorf("%s has incarnation %d of the new run, want at least 2", other.name, got)
			}
		}
	})
}
