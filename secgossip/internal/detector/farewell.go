package detector

import (
	"context"
	"sync"
)

// leaveGuard keeps memberlist from being shut down just when it begins to leave, and from leaving
// after it was shut down: it panics at both. The zero value is ready.
type leaveGuard struct {
	leaveMu sync.Mutex // held until memberlist has begun to leave

	mu      sync.Mutex
	release func() // unlocks saying; nil until leaveMemberlist is called
}

// leaveMemberlist has memberlist leave, unless the node was closed before: ctx has ended then.
func (f *leaveGuard) leaveMemberlist(ctx context.Context, leave func() error) (closed bool, err error) {
	f.leaveMu.Lock()
	free := sync.OnceFunc(f.leaveMu.Unlock)
	defer free()
	if ctx.Err() != nil {
		return true, nil
	}
	f.mu.Lock()
	f.release = free
	f.mu.Unlock()
	return false, leave()
}

// noteLeaveStarted is called when memberlist counts this node as one that left. It then waits for others to
// hear of that, and the node may be closed meanwhile.
func (f *leaveGuard) noteLeaveStarted() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.release != nil {
		f.release()
	}
}

// barrier returns when memberlist may be shut down. The ctx of say must have ended.
func (f *leaveGuard) barrier() {
	f.leaveMu.Lock()
	defer f.leaveMu.Unlock()
}
