package secgossip

import (
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/members"
)

// No single member reaches the limit. The keeper must add the counts that all members report.
func TestEpochIsRotatedByTheVolumeOfAllMembers(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		const mark = 6000
		a, b, d := c.host("a"), c.host("b"), c.host("d")
		log := a.setRotateEvery(7 * 24 * time.Hour)
		settings := a.settings
		a.settings = func(c *Config) { settings(c); c.volumeMark = mark }
		a.start()
		b.start().join(a)
		d.start().join(a)
		var own, all uint64
		for range 60 {
			time.Sleep(time.Minute)
			if len(lines(log, "epoch rotated")) > 0 {
				break
			}
			own, all = a.node.transport.SealedCount(1), a.node.Epochs()[0].Sealed
		}
		if got := lines(log, "epoch rotated"); len(got) != 1 || !strings.Contains(got[0], "reason=volume") {
			t.Fatalf("a has sealed %d of %d in total, and logs %q, want one rotation by volume", own, all, got)
		}
		if own > mark/2 || all <= own {
			t.Errorf("a alone sealed %d of the %d it knew of: the others need not have been counted", own, all)
		}
		if got := primaryEpochs(a, b, d); len(got) != 1 || !strings.HasPrefix(got[0], "2 ") {
			t.Errorf("they use %q, want epoch 2", got)
		}
	})
}

func TestOnlyMembersWithoutARecentSyncAreAsked(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, d := c.startThree()
		time.Sleep(members.StartupSyncPeriod) // until new nodes stop their frequent syncs
		heard := func(h *host) time.Time {
			return a.node.transport.PeerStatus(a.node.roster.Get(h.identity.Name)).StateTime
		}
		before := []time.Time{heard(b), heard(d)}
		a.node.rotator.SyncStaleMembers(t.Context(), time.Minute)
		if !heard(b).Equal(before[0]) || !heard(d).Equal(before[1]) {
			t.Error("members with a recent sync are asked")
		}
		a.node.rotator.SyncStaleMembers(t.Context(), time.Second)
		if !heard(b).After(before[0]) || !heard(d).After(before[1]) {
			t.Errorf("synced at %v and %v, as before: members without a recent sync are not asked", heard(b), heard(d))
		}
	})
}
