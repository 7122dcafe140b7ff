package members

import (
	"slices"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// spreadOwnLeave sends the leave of this node to each live member, when memberlist first gossips that leave. memberlist
// chooses only a few random members. If these are down too, the remaining members would report this node as failed.
func (c *Checker) spreadOwnLeave(messages []guard.Message) {
	i := slices.IndexFunc(messages, func(m guard.Message) bool {
		return m.Kind == guard.Left && pki.Name(m.Node) == c.config.Name
	})
	if i < 0 {
		return
	}
	c.leaveOnce.Do(func() {
		for _, p := range c.members.Peers() {
			c.sendWithAllEvidence(p, messages[i])
		}
	})
}
