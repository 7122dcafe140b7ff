//go:build !linux

package suspend

import "time"

func suspendedSinceBoot() time.Duration { return 0 }
