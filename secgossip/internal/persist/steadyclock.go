package persist

import (
	"time"

	"github.com/secgossip/secgossip/internal/host/suspend"
)

// steadyClock provides the time at which events expire from the journal. The host's clock may be ahead
// temporarily, for example because of a wrong time server. An event that was dropped in that period could be
// replayed after the clock is corrected. A forward jump therefore takes effect only after an hour, when all
// earlier events have really expired.
//
// steadyClock detects jumps by comparing the host's clock with the monotonic time since startup.
type steadyClock struct {
	openedAt         time.Time     // monotonic time at startup
	suspendedAtOpen  time.Duration // total suspend time of the host at startup
	wallAtOpen       time.Time     // host's clock at startup
	minAhead         time.Duration // smallest lead of the host's clock over monotonic time since periodStart
	previousMinAhead time.Duration // minAhead of the previous period, which lasted at least maxEventLife
	periodStart      time.Time
}

func newSteadyClock(now time.Time) steadyClock {
	// Round(0) strips the monotonic reading
	return steadyClock{
		openedAt: time.Now(), suspendedAtOpen: suspend.Total(), wallAtOpen: now.Round(0), periodStart: time.Now(),
	}
}

// elapsedTime returns the time since startup, including the time in which the host was suspended.
func (s *steadyClock) elapsedTime() time.Duration {
	return time.Since(s.openedAt) + suspend.Total() - s.suspendedAtOpen
}

// removeForwardJumps returns now, the time of the host's clock, minus its recent forward jumps.
func (s *steadyClock) removeForwardJumps(now time.Time) time.Time {
	ahead := now.Round(0).Sub(s.wallAtOpen) - s.elapsedTime()
	if time.Since(s.periodStart) >= maxEventLife {
		s.previousMinAhead, s.minAhead, s.periodStart = s.minAhead, ahead, time.Now()
	}
	s.minAhead = min(s.minAhead, ahead)
	return now.Add(min(s.minAhead, s.previousMinAhead) - ahead)
}
