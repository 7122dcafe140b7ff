package action

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// An action can outlive its agent, so a lock on Action.LockFile keeps two runs apart. The command does not inherit the
// lock, because a daemon that it starts would then block all later runs.

// errStillRunning is returned if a wait for the lock ends early.
var errStillRunning = errors.New("an earlier run of the action has not finished")

// lockPollInterval is the pause between two attempts to take the lock.
const lockPollInterval = 100 * time.Millisecond

// AwaitIdle waits until no run of the action is active. It returns at once for an action without a user.
func (a Action) AwaitIdle(ctx context.Context) error {
	if !a.HasUser() {
		return nil
	}
	lock, err := awaitLock(ctx, a.LockFile)
	if err != nil {
		return err
	}
	return lock.Close()
}

// CreateLock creates the lock file before its first run, because a full XFS refuses even an empty file. A run
// tries again, and reports the error.
func (a Action) CreateLock() {
	if !a.HasUser() {
		return
	}
	if file, err := os.OpenFile(a.LockFile, os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW, 0o600); err == nil {
		file.Close()
	}
}

// awaitLock returns the locked file. The time limit of the earlier run also limits the wait.
func awaitLock(ctx context.Context, path string) (*os.File, error) {
	lock, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	for {
		err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return lock, nil
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			lock.Close()
			return nil, fmt.Errorf("cannot lock %s: %w", path, err)
		}
		if !retry.Sleep(ctx, lockPollInterval) {
			lock.Close()
			return nil, errStillRunning
		}
	}
}

// isLocked reports whether a run holds the lock on a file. It creates no file, so it also works on a full disk.
func isLocked(path string) bool {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return false
	}
	defer file.Close()
	return syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) == syscall.EWOULDBLOCK
}
