package handler

import (
	"context"
	"time"

	"github.com/secgossip/secgossip/internal/limit/pace"
)

// drainPollInterval is how often Drain checks whether the handlers are idle.
const drainPollInterval = 20 * time.Millisecond

// Drain waits until all handlers are idle, and returns false if ctx ends first. It ignores the queue of a
// handler that cannot run. Drain does not stop new events, so call it after the last Dispatch.
func (r *Runner) Drain(ctx context.Context) bool {
	for range pace.TickFromNow(ctx, drainPollInterval) {
		if r.isIdle() {
			return true
		}
	}
	return false
}

// isIdle reports whether no handler has work that it can do, including handlers that a reload has removed. It
// reads the queues before inProgress, so that it cannot miss an event that moves from a queue to a worker.
func (r *Runner) isIdle() bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, w := range r.handlers {
		if waiting, _, _ := w.queue.counts(); waiting > 0 && w.currentProblem() == "" {
			return false
		}
	}
	return r.inProgress.Load() == 0
}
