package disk

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// SyncData flushes the data of a file to disk with fdatasync. If the file size is unchanged, it takes half
// the time of Sync, which also writes the modification time.
func SyncData(file *os.File) error {
	conn, err := file.SyscallConn()
	if err != nil {
		return err
	}
	var synced error
	err = conn.Control(func(fd uintptr) {
		for synced = syscall.EINTR; synced == syscall.EINTR; {
			synced = syscall.Fdatasync(int(fd))
		}
	})
	if err != nil {
		return err
	}
	return os.NewSyscallError("fdatasync", synced)
}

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

// isOutOfInodes reports whether the file system of folder has no free inode. It returns false for file
// systems that allocate inodes dynamically.
func isOutOfInodes(folder string) bool {
	var fs syscall.Statfs_t
	return syscall.Statfs(folder, &fs) == nil && fs.Files > 0 && fs.Ffree == 0
}
