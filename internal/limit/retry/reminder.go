package retry

import (
	"time"

	"github.com/secgossip/secgossip/internal/parse/pattern"
)

// RemindEvery is the interval at which a lasting failure is logged again.
const RemindEvery = time.Hour

// Reminder rate-limits the log messages of an operation that keeps failing. It allows a message at the first
// failure, when the error changes, and every RemindEvery. The zero value is ready to use. It is not safe for
// concurrent use.
type Reminder struct {
	reason   string
	loggedAt time.Time
}

// localPortPattern matches the local port in an error of package net, which differs for each connection.
var localPortPattern = pattern.New(`:\d+->`)

// IsDue reports whether err should be logged now. A nil err resets the Reminder, so that the next failure is
// logged at once.
func (r *Reminder) IsDue(err error, now time.Time) bool {
	if err == nil {
		*r = Reminder{}
		return false
	}
	reason := localPortPattern().ReplaceAllString(err.Error(), "->")
	if reason == r.reason && now.Sub(r.loggedAt) < RemindEvery {
		return false
	}
	r.reason, r.loggedAt = reason, now
	return true
}
