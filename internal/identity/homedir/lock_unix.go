//go:build unix && !aix && !solaris

package homedir

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/problem"
)

// lockTimeout is how long Lock waits for another process to release the lock.
const lockTimeout = time.Second

// Lock prevents other agents from using this home, because two agents would overwrite each other's keyring
// and journal. It locks the folder itself and writes no file. The lock is released when the returned file is
// closed or the process exits.
func (h Home) Lock() (*os.File, error) {
	folder, err := os.Open(string(h))
	if err != nil {
		return nil, err
	}
	// Retry briefly. If an agent is killed while it forks, the child holds the lock until it executes a
	// program or exits.
	for deadline := time.Now().Add(lockTimeout); ; time.Sleep(lockTimeout / 100) {
		err = syscall.Flock(int(folder.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) || time.Now().After(deadline) {
			break
		}
	}
	if err == nil {
		return folder, nil
	}
	folder.Close()
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = fmt.Errorf("%w %s", ErrLocked, h)
		if pid := h.LockedBy(); pid != "" {
			err = fmt.Errorf("%w: process %s", err, pid)
		}
		return nil, problem.New(err, "stop that agent first, or specify another home with --home")
	}
	return nil, fmt.Errorf("cannot lock %s: %w", h, err)
}

// lockFolder locks a folder. It fails immediately if another process holds the lock.
func lockFolder(path string) (*os.File, error) {
	folder, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(folder.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		folder.Close()
		return nil, err
	}
	return folder, nil
}
