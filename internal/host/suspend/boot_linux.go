package suspend

import (
	"time"

	"golang.org/x/sys/unix"
)

// suspendedSinceBoot returns CLOCK_BOOTTIME minus CLOCK_MONOTONIC. Only the former advances while the host is
// suspended.
func suspendedSinceBoot() time.Duration {
	var goesOn, stands unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &stands) // every supported kernel has both clocks
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &goesOn)
	return time.Duration(goesOn.Nano() - stands.Nano())
}
