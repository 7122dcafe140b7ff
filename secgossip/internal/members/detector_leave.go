package members

import (
	"context"
	"sync"
	"sync/atomic"
)

// leaveGuard serializes memberlist's Leave and Shutdown. memberlist panics if Shutdown runs before Leave or
// while Leave begins. The zero value is ready to use.
type leaveGuard struct {
	leaveMu sync.Mutex             // held until memberlist has begun to leave
	release atomic.Pointer[func()] // unlocks leaveMu; nil until leaveMemberlist is called
}

// leaveMemberlist calls leave, unless ctx has ended because the node is closed.
func (g *leaveGuard) leaveMemberlist(ctx context.Context, leave func() error) (closed bool, err error) {
	g.leaveMu.Lock()
	free := sync.OnceFunc(g.leaveMu.Unlock)
	defer free()
	if ctx.Err() != nil {
		return true, nil
	}
	g.release.Store(&free)
	return false, leave()
}

// noteLeaveStarted is called when memberlist has marked this node as left. It releases leaveMu, because
// Shutdown is safe while Leave only waits for its broadcast.
func (g *leaveGuard) noteLeaveStarted() {
	if release := g.release.Load(); release != nil {
		(*release)()
	}
}

// waitUntilShutdownSafe waits until memberlist may be shut down. The context of leaveMemberlist must
// already be canceled.
func (g *leaveGuard) waitUntilShutdownSafe() {
	g.leaveMu.Lock()
	defer g.leaveMu.Unlock()
}
