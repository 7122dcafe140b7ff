package transport

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// usedPaths lists the sessions whose paths are in use, so that the path check need not scan all peers each second.
type usedPaths struct {
	mu       sync.Mutex
	sessions []*session
}

// markPathUsed records that a packet is being sent to a peer, and reports whether UDP to the peer is blocked.
func (t *Transport) markPathUsed(p *session) (blocked bool) {
	blocked = p.path.useForPacket(time.Now())
	if !p.isTracked.Load() && !p.isTracked.Swap(true) {
		t.usedPaths.mu.Lock()
		defer t.usedPaths.mu.Unlock()
		t.usedPaths.sessions = append(t.usedPaths.sessions, p)
	}
	return blocked
}

// pathsInUse returns the sessions whose paths were used recently, in random order for fairness. It may drop a
// session that is used concurrently. The next packet adds that session again.
func (u *usedPaths) pathsInUse(now time.Time) []*session {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.sessions = slices.DeleteFunc(u.sessions, func(p *session) bool {
		unused := !p.path.isUsed(now)
		if unused {
			p.isTracked.Store(false)
		}
		return unused
	})
	all := slices.Clone(u.sessions)
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}
