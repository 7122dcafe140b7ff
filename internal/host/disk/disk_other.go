//go:build !linux

package disk

import (
	"errors"
	"os"
)

// SyncData flushes the data of a file to disk.
func SyncData(file *os.File) error { return file.Sync() }

// renameExclusive returns errors.ErrUnsupported on this platform.
func renameExclusive(_, _ string) error { return errors.ErrUnsupported }

// isOutOfInodes always returns false on this platform.
func isOutOfInodes(string) bool { return false }
