package secgossip

import (
	"context"
	"slices"
	"sync"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// AskEnrollments asks the other keepers whom they have let in, at once. The result has the lists that differ from the
// one with this digest, as Config.Enrollments of those keepers returns them, and the names of keepers that have not
// answered: they are away, or run an earlier version.
func (n *Node) AskEnrollments(ctx context.Context, digest [32]byte) (lists [][]byte, silent []string) {
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, p := range n.roster.ValidPeers() {
		if _, known := n.members.Holder(string(p.Name)); !known || p.Name == n.config.Identity.Name || !p.Credential.HasRole(pki.RoleKeeper) {
			continue
		}
		asked.Go(func() {
			var list []byte
			live, _ := n.members.Live(p.Name)
			answered := live != nil && live.Record.Version().Understands(wire.Enrollments)
			if answered {
				var err error
				list, err = n.requests.AskEnrollments(ctx, live, digest)
				answered = err == nil
			}
			mu.Lock()
			defer mu.Unlock()
			if !answered {
				silent = append(silent, string(p.Name))
			} else if len(list) > 0 {
				lists = append(lists, list)
			}
		})
	}
	asked.Wait()
	slices.Sort(silent)
	return lists, silent
}
