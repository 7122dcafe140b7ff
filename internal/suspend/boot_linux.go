package suspend

import (
	"time"

	"golang.org/x/sys/unix"
)

// suspendedSinceBoot is how far the clock that goes on is ahead of the one that stands still.
func suspendedSinceBoot() time.Duration {
	var goesOn, stands unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &stands) // every Linux has both
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &goesOn)
	return time.Duration(goesOn.Nano() - stands.Nano())
}
