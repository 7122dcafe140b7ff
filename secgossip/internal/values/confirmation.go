package values

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// confirmationWait is how long a keeper waits for members to confirm a pushed value, before it syncs with them instead.
const confirmationWait = 500 * time.Millisecond

// confirmations passes on the names of members that have sent the same digest as this host has. The zero value is ready
// for use. It is safe for concurrent use.
type confirmations struct {
	mu          sync.Mutex
	subscribers []chan pki.Name
}

// subscribe returns a channel that receives each later confirmation until stop is called. It holds up to size names.
func (c *confirmations) subscribe(size int) (names <-chan pki.Name, stop func()) {
	own := make(chan pki.Name, size)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subscribers = append(c.subscribers, own)
	return own, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.subscribers = slices.DeleteFunc(c.subscribers, func(other chan pki.Name) bool { return other == own })
	}
}

func (c *confirmations) noteMember(name pki.Name) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, subscriber := range c.subscribers {
		select {
		case subscriber <- name:
		default:
		}
	}
}

// awaitConfirmations reports whether all live keepers and fanout members confirm a value within confirmationWait. In a
// smaller cluster, all members suffice.
func (x *Exchange) awaitConfirmations(ctx context.Context, names <-chan pki.Name) bool {
	ctx, cancel := context.WithTimeout(ctx, confirmationWait)
	defer cancel()
	keepers, needed := x.liveKeepers(), len(x.pickMembers(fanout))
	confirmed := make(map[pki.Name]bool)
	isAwaited := func(keeper *guard.Peer) bool { return !confirmed[keeper.Name] }
	for len(confirmed) < needed || slices.ContainsFunc(keepers, isAwaited) {
		select {
		case name := <-names:
			confirmed[name] = true
		case <-ctx.Done():
			return false
		}
	}
	return true
}
