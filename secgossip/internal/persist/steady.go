package persist

import (
	"time"

	"github.com/secgossip/secgossip/internal/suspend"
)

// steadyClock knows by which time events are forgotten. The clock of a host may be ahead for a while, because somebody has set
// it or a time server is wrong: an event that was forgotten meanwhile would be accepted again when the clock is right. So
// a clock that was set ahead counts only after an hour, when no earlier event is valid by any clock.
//
// It compares the clock with the time that has passed since the start, which nobody can set.
type steadyClock struct {
	opened           time.Time     // the start
	suspendedAtOpen  time.Duration // how long this host had been suspended by then
	wallAtOpen       time.Time     // what the clock showed then
	minAhead         time.Duration // how far the clock was ahead of that at least, since turned
	previousMinAhead time.Duration // the same in the period before, of sinceLife or longer
	periodStart      time.Time
}

func newSteady(now time.Time) steadyClock {
	return steadyClock{opened: time.Now(), suspendedAtOpen: suspend.Total(), wallAtOpen: now.Round(0), periodStart: time.Now()} // without its monotonic reading
}

// elapsed is how much time has passed since the start, also while this host was suspended.
func (s *steadyClock) elapsed() time.Duration {
	return time.Since(s.opened) + suspend.Total() - s.suspendedAtOpen
}

// time returns what the clock would show if nobody had set it ahead within the last hour. now is what it shows.
func (s *steadyClock) time(now time.Time) time.Time {
	ahead := now.Round(0).Sub(s.wallAtOpen) - s.elapsed()
	if time.Since(s.periodStart) >= maxEventLife {
		s.previousMinAhead, s.minAhead, s.periodStart = s.minAhead, ahead, time.Now()
	}
	s.minAhead = min(s.minAhead, ahead)
	return now.Add(min(s.minAhead, s.previousMinAhead) - ahead)
}
