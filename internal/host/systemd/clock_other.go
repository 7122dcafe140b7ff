//go:build !linux

package systemd

import "time"

// monotonicTime returns 0, because systemd runs only on Linux.
func monotonicTime() time.Duration { return 0 }
