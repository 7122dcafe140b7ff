package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

// lock takes an exclusive or shared lock on file, which lasts until the file is closed. It returns false if
// it cannot get the lock within timeout.
func lock(file *os.File, isExclusive bool, timeout time.Duration) bool {
	how := uint32(windows.LOCKFILE_FAIL_IMMEDIATELY)
	if isExclusive {
		how |= windows.LOCKFILE_EXCLUSIVE_LOCK
	}
	for deadline := time.Now().Add(timeout); ; time.Sleep(5 * time.Millisecond) {
		err := windows.LockFileEx(windows.Handle(file.Fd()), how, 0, 1, 0, lockedByte())
		if !errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
			return true // also if the file system does not support locks
		}
		if time.Now().After(deadline) {
			return false
		}
	}
}

// unlock releases the lock at once. Windows may delay the release if the file is only closed.
func unlock(file *os.File) {
	_ = windows.UnlockFileEx(windows.Handle(file.Fd()), 0, 1, 0, lockedByte()) // Close also releases the lock
}

// lockedByte returns a position after the content of the file, because other processes cannot read locked bytes.
func lockedByte() *windows.Overlapped { return &windows.Overlapped{Offset: 1 << 30} }

// LockFolder locks a folder. It returns syscall.EWOULDBLOCK immediately if another process holds the lock.
//
// Windows cannot lock a folder, so LockFolder opens a file in it without sharing. Windows removes that file when it is
// closed, also after a kill.
func LockFolder(path string) (*os.File, error) {
	path = filepath.Join(path, "lock")
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return nil, err
	}
	const flags = windows.FILE_ATTRIBUTE_NORMAL | windows.FILE_FLAG_DELETE_ON_CLOSE
	handle, err := windows.CreateFile(name, windows.GENERIC_WRITE, 0, nil, windows.OPEN_ALWAYS, flags, 0)
	if errors.Is(err, windows.ERROR_SHARING_VIOLATION) {
		err = syscall.EWOULDBLOCK
	}
	if err != nil {
		return nil, &fs.PathError{Op: "lock", Path: path, Err: err}
	}
	return os.NewFile(uintptr(handle), path), nil
}
