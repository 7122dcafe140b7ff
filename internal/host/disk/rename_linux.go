package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// renameExclusive renames a file, and atomically fails with fs.ErrExist if the new name exists. It returns
// errors.ErrUnsupported if the file system cannot do that. See RENAME_NOREPLACE in rename(2).
func renameExclusive(from, to string) error {
	switch err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE); err {
	case nil:
		return nil
	case unix.EINVAL, unix.ENOSYS:
		return errors.ErrUnsupported
	default:
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
}
