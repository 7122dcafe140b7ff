package outcome

import "time"

// This file holds the rules by which hosts and rollouts order the texts of a name.

// maxClockLead is how far a Lamport time can be ahead of the clock if all clocks are right. A higher number comes from
// a wrong clock or from an attacker who controls a keeper. It must not block later values and events.
const maxClockLead = 10 * time.Minute

// IsText reports whether the payload of an event could be the text of a value.
func IsText(payload []byte) bool { return len(payload) > 0 && len(payload) <= MaxInput }

// IsPlausiblyNewer reports whether number is higher than other, and is not from the future.
func IsPlausiblyNewer(number, other uint64, now time.Time) bool {
	return number > other && !IsFromFuture(number, now)
}

// IsFromFuture reports whether a Lamport time is too far ahead of now for correct clocks.
func IsFromFuture(number uint64, now time.Time) bool {
	return number > uint64(now.Add(maxClockLead).UnixMilli())
}
