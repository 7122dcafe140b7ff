//go:build !linux

package doctor

import (
	"io/fs"
	"runtime"
)

// readFreeSpace is not supported on this platform.
func readFreeSpace(string) (free, files uint64, ok bool) { return 0, 0, false }

// clockNote is not supported on this platform.
func clockNote() []Finding { return nil }

func ownerOf(fs.FileInfo) string { return "-" }

// System returns the operating system and the architecture.
func System() string { return runtime.GOOS + " " + runtime.GOARCH }
