//go:build !linux

package systemd

import (
	"os"
	"time"
)

// IsJournal reports whether file is the stream to the journal, which exists only on Linux.
func IsJournal(*os.File) bool { return false }

// monotonicTime returns 0, because systemd runs only on Linux.
func monotonicTime() time.Duration { return 0 }
