//go:build unix

package disk

import (
	"io/fs"
	"os"
	"syscall"
)

// copyPermissions gives path the owner, group and mode of the file that it replaces. A failed chown is an
// error only if the file's group would lose read access.
func copyPermissions(path string, former fs.FileInfo) error {
	owner, mode := former.Sys().(*syscall.Stat_t), former.Mode().Perm()
	if err := os.Chown(path, int(owner.Uid), int(owner.Gid)); err != nil && mode&0o040 != 0 && mode&0o004 == 0 {
		return err
	}
	return os.Chmod(path, mode)
}

// hasTrustedOwner reports whether a file belongs to root or the current user.
func hasTrustedOwner(info fs.FileInfo) bool {
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	return owner == 0 || owner == os.Geteuid()
}

// openNonblocking opens a file for reading. It does not follow a symbolic link or block on a named pipe.
func openNonblocking(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
}
