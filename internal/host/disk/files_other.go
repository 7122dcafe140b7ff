//go:build !windows

package disk

import (
	"io/fs"
	"os"
)

// MakePrivateFolder creates a folder that only the current user can use.
func MakePrivateFolder(path string) error { return os.Mkdir(path, 0o700) }

// SuggestPrivateFix returns "", because this platform controls access with file modes.
func SuggestPrivateFix(*os.File) (string, error) { return "", nil }

// createExclusive creates a file for writing, and fails if path exists.
func createExclusive(path string, mode fs.FileMode) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
}

// retryWhileInUse calls do once, because open files do not block other processes on this platform.
func retryWhileInUse(do func() error) error { return do() }

// removeLocked removes a file that the caller has locked. A process that waits for the lock must then open the path
// again.
func removeLocked(file *os.File) error { return os.Remove(file.Name()) }
