//go:build !linux

package systemd

import "time"

// monotonic is for systemd, which runs on Linux alone.
func monotonicTime() time.Duration { return 0 }
