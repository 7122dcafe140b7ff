package secgossip

import (
	"context"
	"slices"
	"sync"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// AskEnrollments requests the enrollment lists of all other keepers in parallel. It returns the lists that do
// not match digest, as the Config.Enrollments of each keeper returned them. silent holds the sorted names of
// the keepers that did not answer, for example because they are down or too old.
func (n *Node) AskEnrollments(ctx context.Context, digest [32]byte) (lists [][]byte, silent []string) {
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, p := range n.roster.ValidPeers() {
		if _, known := n.members.Holder(string(p.Name)); !known ||
			p.Name == n.config.Identity.Name || !n.roster.IsKeeper(p) {
			continue
		}
		asked.Go(func() {
			var list []byte
			live, _ := n.members.LivePeer(p.Name)
			answered := live != nil && live.Record.Version().HasFeature(wire.Enrollments)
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
