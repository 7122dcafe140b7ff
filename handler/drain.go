package handler

import (
	"context"
	"time"
)

// drainPollInterval is how often Drain looks.
const drainPollInterval = 20 * time.Millisecond

// Drain waits until no handler runs and none has anything to do, or ctx ends. It reports
// whether that came about. New events may still come: it is for when none do.
func (r *Runner) Drain(ctx context.Context) bool {
	look := time.NewTicker(drainPollInterval)
	defer look.Stop()
	for !r.isIdle() {
		select {
		case <-ctx.Done():
			return false
		case <-look.C:
		}
	}
	return true
}

// isIdle reports whether no handler has anything that it can do, nor one that was taken out.
// The order counts: an event is in hand before it is out of its queue.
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
