package secgossip

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/firstseen"
)

const (
	// seekPause is the time between two rounds of seekEvicted.
	seekPause = 5 * time.Second

	// seekBatchSize is the maximum number of addresses in one round.
	seekBatchSize = 4
)

// seekEvicted contacts nodes that an attacker with a stolen keeper key may have evicted, until ctx ends. The roster
// drops evicted nodes at a restart, so these nodes would otherwise never be contacted again. If this node is
// evicted itself, it asks them for a trust list.
func (n *Node) seekEvicted(ctx context.Context) {
	for retry.Sleep(ctx, seekPause) {
		isEvicted := n.roster.IsRevoked(n.roster.Get(n.config.Identity.Name))
		if n.localRecord.IsLeaving() || !isEvicted && n.config.Trust.ListMark() == (pki.ListMark{}) {
			continue
		}
		lost := slices.DeleteFunc(n.firstSeen.EvictedNodes(), func(identity firstseen.Identity) bool {
			p := n.roster.Get(identity.Name)
			isKnown := p != nil && !n.roster.IsRevoked(p)
			return identity.Name == n.config.Identity.Name || isKnown || !isEvicted && n.isRevokedNow(identity)
		})
		for _, i := range rand.Perm(len(lost))[:min(len(lost), seekBatchSize)] {
			_ = n.detector.PushPull(lost[i].Address.String()) // a later round tries again
		}
	}
}

func (n *Node) isRevokedNow(identity firstseen.Identity) bool {
	c, err := n.config.Trust.ReadVerified(identity.Credential)
	return err != nil || n.config.Trust.CheckIssuance(c.Issuance()) != nil
}
