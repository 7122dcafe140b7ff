//go:build unix && !aix && !solaris

package disk

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// lock takes an exclusive or shared lock on file, which lasts until the file is closed. It returns false if
// it cannot get the lock within timeout.
func lock(file *os.File, isExclusive bool, timeout time.Duration) bool {
	how := syscall.LOCK_SH
	if isExclusive {
		how = syscall.LOCK_EX
	}
	for deadline := time.Now().Add(timeout); ; time.Sleep(5 * time.Millisecond) {
		err := syscall.Flock(int(file.Fd()), how|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) && !errors.Is(err, syscall.EINTR) {
			return true // also if the file system does not support locks
		}
		if time.Now().After(deadline) {
			return false
		}
	}
}
