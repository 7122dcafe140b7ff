package requests

import (
	"crypto/sha256"
	"testing"
	"testing/synctest"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// occupyFetches makes all offers of small replies wait, until the test calls release.
func (n *node) occupyFetches() (release func()) {
	for range maxSmallFetches {
		n.smallFetches <- struct{}{}
	}
	return func() {
		<-n.smallFetches
		synctest.Wait()
	}
}

func (n *node) offer(to *node, raw []byte) {
	_ = n.Send(to.peer, wire.PacketOffer, wire.Offer{Digest: sha256.Sum256(raw), Size: len(raw)}.Append(nil))
	synctest.Wait()
}

func TestRepeatedOfferWaitsForItsTurnAndIsFetchedOnce(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		raw := make([]byte, wire.MaxSmallReply)
		b.payload = func() []byte { return raw }
		release := a.occupyFetches()
		for range 10 {
			b.offer(a, raw)
		}
		before := len(a.replies)
		release()
		if after := len(a.replies); before != 0 || after != 1 {
			t.Errorf("got %d replies before their turn and %d after it, want 0 and 1", before, after)
		}
	})
}

// Threat C10: a member has only a share of the queue. A dropped offer must be accepted later.
func TestOffersOfOneMemberAreLimited(t *testing.T) {
	withPair(t, func(t *testing.T, a, b *node) {
		release := a.occupyFetches()
		for i := range byte(100) {
			b.offer(a, []byte{i})
		}
		if got := a.smallOffers.InUse(); got != repliesPerMember {
			t.Errorf("%d offers wait, want %d", got, repliesPerMember)
		}
		b.payload = func() []byte { return []byte{99} }
		release()
		b.offer(a, []byte{99})
		if got := len(a.replies); got != 1 {
			t.Errorf("got %d replies, want only the reply that matches its offer", got)
		}
	})
}
