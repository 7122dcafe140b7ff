package systemd

import (
	"time"

	"golang.org/x/sys/unix"
)

// monotonicTime returns CLOCK_MONOTONIC, the clock that systemd uses.
func monotonicTime() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // every kernel has this clock
	return time.Duration(now.Nano())
}
