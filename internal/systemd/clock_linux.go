package systemd

import (
	"time"

	"golang.org/x/sys/unix"
)

// monotonicTime is the time by the clock that systemd goes by.
func monotonicTime() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // every Linux has it
	return time.Duration(now.Nano())
}
