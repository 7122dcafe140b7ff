//go:build !unix

package disk

import (
	"io/fs"
	"os"

	"github.com/secgossip/secgossip/internal/problem"
)

// copyPermissions does nothing on this platform, where a replaced file becomes private to the current user.
func copyPermissions(string, fs.FileInfo) error { return nil }

func hasTrustedOwner(fs.FileInfo) bool { return true }

func openNonblocking(path string) (*os.File, error) { return os.Open(path) }

// Owner returns the user and group IDs of a file. ok is always false on this platform.
func Owner(fs.FileInfo) (user, group int, ok bool) { return 0, 0, false }

// WithFixForRoot returns err with a general fix, because this platform has no root user.
func WithFixForRoot(err error, _ string, _ int) error {
	return problem.WithFixAfter(err, "; ", "run this as that user")
}
