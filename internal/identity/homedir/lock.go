package homedir

import (
	"errors"
	"os"
	"syscall"
	"time"
)

// lockRetryInterval is the pause between two attempts to lock a folder.
const lockRetryInterval = 10 * time.Millisecond

// awaitFolderLock is like lockFolder, but waits up to timeout while another process holds the lock.
func awaitFolderLock(path string, timeout time.Duration) (*os.File, error) {
	for deadline := time.Now().Add(timeout); ; time.Sleep(lockRetryInterval) {
		lock, err := lockFolder(path)
		if !errors.Is(err, syscall.EWOULDBLOCK) || !time.Now().Before(deadline) {
			return lock, err
		}
	}
}
