package persist

import (
	"time"

	"github.com/secgossip/secgossip/internal/suspend"
)

// steady knows by which time events are forgotten. The clock of a host may be ahead for a while, because somebody has set
// it or a time server is wrong: an event that was forgotten meanwhile would be accepted again when the clock is right. So
// a clock that was set ahead counts only after an hour, when no earlier event is valid by any clock.
//
// It compares the clock with the time that has passed since the start, which nobody can set.
type steady struct {
	opened time.Time     // the start
	asleep time.Duration // how long this host had been suspended by then
	shown  time.Time     // what the clock showed then
	least  time.Duration // how far the clock was ahead of that at least, since turned
	before time.Duration // the same in the period before, of sinceLife or longer
	turned time.Time
}

func newSteady(now time.Time) steady {
	return steady{opened: time.Now(), asleep: suspend.Total(), shown: now.Round(0), turned: time.Now()} // without its monotonic reading
}

// passed is how much time has passed since the start, also while this host was suspended.
func (s *steady) passed() time.Duration { return time.Since(s.opened) + suspend.Total() - s.asleep }

// time returns what the clock would show if nobody had set it ahead within the last hour. now is what it shows.
func (s *steady) time(now time.Time) time.Time {
	ahead := now.Round(0).Sub(s.shown) - s.passed()
	if time.Since(s.turned) >= sinceLife {
		s.before, s.least, s.turned = s.least, ahead, time.Now()
	}
	s.least = min(s.least, ahead)
	return now.Add(min(s.least, s.before) - ahead)
}
