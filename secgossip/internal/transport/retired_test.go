package transport

import (
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/limit/slots"
	"github.com/secgossip/secgossip/secgossip/internal/seal"
)

// All state about a forgotten node is removed together with the epochs of its session.
func TestForgottenNodeLeavesNothingBehind(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		a.gossip(b, ackOf(1))
		b.gossip(a, ackOf(2))
		a.takeDelivered()
		peer := a.peerOf(b)
		a.roster.Forget(b.name, time.Now())
		b.gossip(a, ackOf(3))
		if got := a.takeDelivered(); len(got) > 0 {
			t.Errorf("a packet of a forgotten node was delivered: %x", got)
		}
		if seen := a.PeerStatus(peer); seen.Epoch != 0 || a.sources.isMemberSource(slots.SourceOf(b.addr.Addr())) {
			t.Errorf("a still knows %+v", seen)
		}
		if got := a.SealedCount(1); got != 1 {
			t.Errorf("%d datagrams were sealed, want 1", got)
		}
		a.SetEpochs(2, map[uint64]seal.EpochSecret{2: epochSecret{2}})
		if s := a.sessions; len(s.retiredSessions) > 0 || len(s.runs.lastUses) > 0 || len(s.runs.counts) > 0 || len(a.sources.members) > 0 {
			t.Errorf("a keeps %d sessions, %d starts of %d nodes, and sources of %d", len(s.retiredSessions), len(s.runs.lastUses), len(s.runs.counts), len(a.sources.members))
		}
	})
}

// A node that was cut off is forgotten, and returns in the same epoch. Deriving its keys again would repeat
// nonces and allow replays.
func TestForgottenNodeThatReturnsHasTheSameKeys(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b := c.pair()
		record := c.recordDatagrams()
		a.gossip(b, ackOf(1))
		b.gossip(a, ackOf(2))
		a.takeDelivered()
		b.takeDelivered()
		sender := a.senderTo(b)
		a.roster.Forget(b.name, time.Now())
		both := map[uint64]seal.EpochSecret{1: c.epoch, 2: epochSecret{2}}
		a.SetEpochs(1, both)
		b.SetEpochs(1, both)
		a.roster.DeleteTombstone(b.name)
		a.addPeers(b)
		if a.senderTo(b) != sender {
			t.Error("there is another sender for the same start and epoch")
		}
		for _, old := range *record {
			if old.To == a.addr {
				a.inject(old.Data, b.addr)
			}
		}
		if got := a.takeDelivered(); len(got) > 0 {
			t.Errorf("a recorded packet was delivered again: %x", got)
		}
		for _, epoch := range []uint64{1, 2} {
			a.SetEpochs(epoch, both)
			b.SetEpochs(epoch, both)
			a.gossip(b, ackOf(3))
			b.gossip(a, ackOf(4))
			if toA, toB := len(a.takeDelivered()), len(b.takeDelivered()); toA != 1 || toB != 1 {
				t.Errorf("epoch %d: %d and %d packets were delivered, want 1 and 1", epoch, toA, toB)
			}
		}
		a.wantEmptyLog("b returned")
	})
}
