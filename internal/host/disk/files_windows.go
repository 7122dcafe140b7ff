package disk

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/windows"
)

// Windows can neither replace nor remove a file that package os has opened, because that package does not set
// FILE_SHARE_DELETE. Virus scanners also open new files for a moment.

// inUseTimeout limits the wait for another process to close a file.
const inUseTimeout = time.Second

// createExclusive creates a file for writing, and fails if path exists. The file can be renamed while it is open. If
// mode gives other users no access, the file never has an access list with other users.
func createExclusive(path string, mode fs.FileMode) (*os.File, error) {
	name, err := windows.UTF16PtrFromString(path)
	var access *windows.SecurityAttributes
	if err == nil && mode&0o077 == 0 {
		access, err = privateAccess("")
	}
	var handle windows.Handle
	if err == nil {
		const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
		const flags = windows.FILE_ATTRIBUTE_NORMAL | windows.FILE_FLAG_OPEN_REPARSE_POINT // follows no link
		handle, err = windows.CreateFile(name, windows.GENERIC_WRITE, share, access, windows.CREATE_NEW, flags, 0)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(handle), path), nil
}

// retryWhileInUse repeats do while another process may have the file open, for at most inUseTimeout.
func retryWhileInUse(do func() error) error {
	for deadline := time.Now().Add(inUseTimeout); ; time.Sleep(5 * time.Millisecond) {
		if err := do(); !mayBeInUse(err) || time.Now().After(deadline) {
			return err
		}
	}
}

// mayBeInUse reports whether an open file may have caused err. Windows denies access if the target of a rename is open,
// or if another process is removing the file.
func mayBeInUse(err error) bool {
	return errors.Is(err, windows.ERROR_SHARING_VIOLATION) || errors.Is(err, windows.ERROR_ACCESS_DENIED)
}

// removeLocked empties, closes and removes a file that the caller has locked. If another process has the file open,
// the empty file stays, and that process can lock it.
func removeLocked(file *os.File) error {
	if err := file.Truncate(0); err != nil {
		return err
	}
	unlock(file)
	file.Close() // the content is no longer needed
	if err := os.Remove(file.Name()); !mayBeInUse(err) && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
