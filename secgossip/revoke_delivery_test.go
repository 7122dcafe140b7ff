package secgossip

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/secgossip/secgossip/pki"
)

// Threat N16: three of five members set the keeper's cluster time back. They lose their majority with the eviction of
// n4, so the keeper must sign again. Otherwise the eviction would spare a client that is younger than the false time.
func TestClockVotesSpareNoRecentClient(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		time.Sleep(time.Hour)
		c.age = time.Hour // a host ignores a time before its certificate
		all := c.startHosts(5)
		keeper, member := all[0], all[1]
		c.age = 0
		evicted, honest := c.client("alice", "event:*"), c.client("bob", "event:*")
		c.settle()
		voteForClock(keeper, -30*time.Minute, all[2:]...)
		synctest.Wait()
		if got := time.Since(keeper.node.clock.Cluster()); got < 29*time.Minute {
			t.Fatalf("the cluster time is %v behind, want 30 minutes", got)
		}
		must(keeper.node.RevokeAll(t.Context(), []RevocationRequest{
			{Verb: VerbEvict, Client: true, Name: "alice"}, {Verb: VerbEvict, Name: "n4"},
		}))(t)
		if err := evicted.fire(member, "deploy", ""); !errors.Is(err, pki.ErrRevoked) {
			t.Errorf("the evicted client got %v, want %v", err, pki.ErrRevoked)
		}
		if err := honest.fire(member, "deploy", ""); err != nil {
			t.Errorf("the honest client got %v, want no error", err)
		}
	})
}

// Threat K22: a sync brings events, so it first passes the revocations to a runner that has missed them.
func TestSyncDeliversMissedRevocationsToTheRunner(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.host("a"), c.host("b")
		var isStuck, hasRevocation atomic.Bool
		b.settings = func(config *Config) {
			config.ApplyRevocations = func(signed [][]byte) error {
				if isStuck.Load() {
					return errors.New("no answer")
				}
				hasRevocation.Store(len(signed) > 0)
				return nil
			}
		}
		a.start()
		b.start().join(a)
		c.settle()
		isStuck.Store(true)
		_, _ = a.node.Revoke(t.Context(), RevocationRequest{Verb: VerbEvict, Client: true, Name: "alice"}) // b is missing
		if _, err := b.node.transport.Sync(t.Context(), memberlist.Address{Name: "a"}); err == nil {
			t.Error("the sync succeeded while the runner lacked the revocation, want an error")
		}

		isStuck.Store(false)
		if _, err := b.node.transport.Sync(t.Context(), memberlist.Address{Name: "a"}); err != nil || !hasRevocation.Load() {
			t.Errorf("got %v and a delivery: %t, want a sync that delivers the revocation", err, hasRevocation.Load())
		}
	})
}
