//go:build !unix

package disk

import (
	"io/fs"
	"os"
)

// giveAccess does nothing: who may read a file is up to the access list of its folder.
func copyPermissions(string, fs.FileInfo) error { return nil }

func hasTrustedOwner(fs.FileInfo) bool { return true }

func openNonblocking(path string) (*os.File, error) { return os.Open(path) }
