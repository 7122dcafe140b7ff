package disk

import (
	"os"
	"syscall"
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
