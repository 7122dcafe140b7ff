package handler

import (
	"context"
	"time"

	"github.com/secgossip/secgossip/internal/limit/pace"
)

// drainPollInterval is how often Drain checks whether the jobs are idle.
const drainPollInterval = 20 * time.Millisecond

// Drain waits until all jobs are idle, and returns false if ctx ends first. It ignores the queue of a
// job that cannot run. Drain does not stop new events, so call it after the last event.
func (en *Engine) Drain(ctx context.Context) bool {
	for range pace.TickFromNow(ctx, drainPollInterval) {
		if en.isIdle() {
			return true
		}
	}
	return false
}

// isIdle reports whether no job has work that it can do, including jobs that a reload has removed. It
// reads the queues before inProgress, so that it cannot miss an event that moves from a queue to a worker.
func (en *Engine) isIdle() bool {
	en.mu.RLock()
	defer en.mu.RUnlock()
	for _, w := range en.jobs {
		if waiting, _ := w.queue.length(); waiting > 0 && w.currentProblem() == "" {
			return false
		}
	}
	return en.inProgress.Load() == 0
}
