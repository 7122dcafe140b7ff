//go:build unix && !aix && !solaris

package disk

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// lock locks file until it is closed. The lock is exclusive if alone is true, and shared otherwise. lock
// returns false if it cannot get the lock within patience.
func lock(file *os.File, alone bool, patience time.Duration) bool {
	how := syscall.LOCK_SH
	if alone {
		how = syscall.LOCK_EX
	}
	for deadline := time.Now().Add(patience); ; time.Sleep(5 * time.Millisecond) {
		err := syscall.Flock(int(file.Fd()), how|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) && !errors.Is(err, syscall.EINTR) {
			return true // also if the file system does not support locks
		}
		if time.Now().After(deadline) {
			return false
		}
	}
}
