// Package retry helps to repeat failed operations. [Timer] provides exponential backoff with jitter for a select loop,
// [Sleep] is a cancelable pause, and [Reminder] rate-limits the log messages about a lasting failure.
package retry

import (
	"context"
	"math/rand/v2"
	"time"
)

// Timer schedules the retries of a select loop with exponential backoff. Other events in the loop do not
// restart the pause. It is not safe for concurrent use.
type Timer struct {
	// C fires when the pause is over. It is nil while no retry is scheduled, so that a select ignores it.
	C <-chan time.Time

	firstPause, maxPause, pause time.Duration
}

// NewTimer returns a Timer whose pauses double from first to longest. Each pause has a random jitter of up to
// 50 %, so that hosts that fail together do not retry together.
func NewTimer(first, longest time.Duration) *Timer {
	return &Timer{firstPause: first, maxPause: longest, pause: first}
}

// RecordFailure schedules the next attempt.
func (t *Timer) RecordFailure() {
	t.C = time.After(t.pause/2 + rand.N(t.pause))
	t.pause = min(2*t.pause, t.maxPause)
}

// RecordSuccess cancels the scheduled attempt and resets the backoff.
func (t *Timer) RecordSuccess() { t.C, t.pause = nil, t.firstPause }

// Sleep waits for d and returns true. If ctx ends first, it returns false.
func Sleep(ctx context.Context, d time.Duration) bool {
	if ctx.Err() != nil {
		return false
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}
