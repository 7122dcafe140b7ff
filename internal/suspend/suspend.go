// Package suspend tells how long this host has been suspended. The clock by which Go measures
// what time has passed stands still meanwhile, and that of the world does not.
package suspend

import (
	"sync/atomic"
	"time"
)

// Total returns how long this host has been suspended since it was booted, to the second.
// Systems other than Linux do not tell, and it is 0 there.
func Total() time.Duration {
	// The two clocks are read one after the other. Rounded, their distance is the same each time.
	return suspendedSinceBoot().Round(time.Second)
}

// ClockMoved returns how far the clock of the world, which shows now, has moved ahead of the steady one since start. It
// does when somebody sets it, and when the host was suspended.
func ClockMoved(start, now time.Time) time.Duration {
	return now.Round(0).Sub(start.Round(0)) - time.Since(start) // Round(0) leaves the clock of the world
}

// Watch is Total for callers that ask many times a second. Its zero value is ready.
//
// To ask the kernel takes two system calls. A suspension also moves the clock of the world against the steady one, and Go
// reads both without a call. So the kernel is asked again only when the two have moved apart.
type Watch struct{ last atomic.Pointer[lastTotal] }

// lastTotal is what the kernel answered.
type lastTotal struct {
	clockOffset time.Duration // how far the clock of the world was ahead of the steady one
	total       time.Duration
}

// startTime is when both clocks were read first.
var startTime = time.Now()

// Total is what the function Total returns.
func (w *Watch) Total() time.Duration {
	return w.total(ClockMoved(startTime, time.Now()), Total)
}

func (w *Watch) total(apart time.Duration, ask func() time.Duration) time.Duration {
	if last := w.last.Load(); last != nil && (apart-last.clockOffset).Abs() < time.Second/2 {
		return last.total
	}
	now := &lastTotal{apart, ask()}
	w.last.Store(now)
	return now.total
}
