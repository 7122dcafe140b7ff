//go:build !linux

package sharedfile

import (
	"io/fs"
	"os"
)

// ReadLink returns the target and the status of a symbolic link. On this platform, it needs two lookups of path.
func ReadLink(path string) (string, fs.FileInfo, error) {
	target, err := os.Readlink(path)
	if err != nil {
		return "", nil, err
	}
	info, err := os.Lstat(path)
	return target, info, err
}
