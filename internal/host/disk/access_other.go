//go:build !unix

package disk

import (
	"io/fs"
	"os"
)

// copyPermissions does nothing on this platform, where a replaced file becomes private to the current user.
func copyPermissions(string, fs.FileInfo) error { return nil }

func hasTrustedOwner(fs.FileInfo) bool { return true }

func openNonblocking(path string) (*os.File, error) { return os.Open(path) }
