package await

import (
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// Limit holds the time at which a wait ends. It is not safe for concurrent use.
type Limit struct {
	deadline time.Time
	latest   time.Time // Renew moves deadline no further than this
}

// NewLimit returns a limit that ends after a fixed time. If that time is zero, the limit ends outcome.MaxSilence
// after the latest call of Renew, and after outcome.MaxRunTime at most.
func NewLimit(fixed time.Duration) *Limit {
	now := time.Now()
	if fixed == 0 {
		return &Limit{deadline: now.Add(outcome.MaxSilence), latest: now.Add(outcome.MaxRunTime)}
	}
	return &Limit{deadline: now.Add(fixed), latest: now.Add(fixed)}
}

// Renew records that a job is queued or running. It has no effect on a fixed limit.
func (l *Limit) Renew() {
	if l.deadline.Before(l.latest) {
		l.deadline = time.Now().Add(min(outcome.MaxSilence, time.Until(l.latest)))
	}
}

// Left returns the time until the limit ends. It is negative after the end.
func (l *Limit) Left() time.Duration { return time.Until(l.deadline) }
