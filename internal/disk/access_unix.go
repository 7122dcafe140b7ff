//go:build unix

package disk

import (
	"io/fs"
	"os"
	"syscall"
)

// copyPermissions lets those read a file who can read the former one.
func copyPermissions(path string, former fs.FileInfo) error {
	owner, mode := former.Sys().(*syscall.Stat_t), former.Mode().Perm()
	if err := os.Chown(path, int(owner.Uid), int(owner.Gid)); err != nil && mode&0o040 != 0 && mode&0o004 == 0 {
		return err // the group could read it
	}
	return os.Chmod(path, mode)
}

// hasTrustedOwner reports whether root or this process's user has made a file.
func hasTrustedOwner(info fs.FileInfo) bool {
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	return owner == 0 || owner == os.Geteuid()
}

// openNonblocking opens a file for reading. It does not wait should that be a pipe.
func openNonblocking(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
}
