// Package suspend measures how long the host has been suspended. Go's monotonic clock stops during a
// suspension, but the wall clock does not. [Total] asks the kernel, and [CachedTotal] caches the result.
package suspend

import (
	"sync/atomic"
	"time"
)

// Total returns how long the host has been suspended since it booted, rounded to seconds. It returns 0 on
// systems other than Linux.
func Total() time.Duration {
	// Round, so that the delay between reading the two clocks does not change the result.
	return suspendedSinceBoot().Round(time.Second)
}

// WallClockShift returns how much further the wall clock has advanced since start than the monotonic clock. now
// is the current wall-clock time. The result changes when the clock is set or the host is suspended.
func WallClockShift(start, now time.Time) time.Duration {
	return now.Round(0).Sub(start.Round(0)) - time.Since(start) // Round(0) strips the monotonic reading
}

// CachedTotal caches Total for callers that need it many times per second. The zero value is ready to use.
//
// Total needs two system calls. A suspension also shifts the wall clock against the monotonic clock, and Go
// reads both without a system call. CachedTotal therefore calls Total only after such a shift.
type CachedTotal struct{ lastReading atomic.Pointer[lastTotal] }

// lastTotal is a cached result of Total.
type lastTotal struct {
	clockOffset time.Duration // result of WallClockShift when total was read
	total       time.Duration
}

// startTime is the reference point that CachedTotal passes to WallClockShift.
var startTime = time.Now()

// Total returns the same value as the function Total, usually without a system call.
func (t *CachedTotal) Total() time.Duration {
	return t.total(WallClockShift(startTime, time.Now()), Total)
}

func (t *CachedTotal) total(apart time.Duration, ask func() time.Duration) time.Duration {
	if last := t.lastReading.Load(); last != nil && (apart-last.clockOffset).Abs() < time.Second/2 {
		return last.total
	}
	current := &lastTotal{apart, ask()}
	t.lastReading.Store(current)
	return current.total
}
