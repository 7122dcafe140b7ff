package transport

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// usedPaths are the sessions with paths in use. In a large cluster those are few, and the others
// need no look each second.
type usedPaths struct {
	mu       sync.Mutex
	sessions []*session
}

// usePath notes that a packet is sent to a peer, and reports whether UDP is blocked for it.
func (t *Transport) usePath(p *session) (blocked bool) {
	blocked = p.path.useForPacket(t.now())
	if !p.isTracked.Load() && !p.isTracked.Swap(true) {
		t.usedPaths.mu.Lock()
		defer t.usedPaths.mu.Unlock()
		t.usedPaths.sessions = append(t.usedPaths.sessions, p)
	}
	return blocked
}

// pathsInUse returns the sessions whose paths were used of late, in random order, so that none always comes last. A
// session that is used again at this very moment may be dropped; its next packet brings it back.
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
