//go:build unix && !aix && !solaris

package home

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
)

// lockTimeout is how long Lock waits for one that is about to be let go.
const lockTimeout = time.Second

// Lock makes sure that one agent at a time uses this home: two would write over
// each other's keyring and journal. Nothing is written; the lock is on the folder
// itself and ends with the process at the latest. Close the result to end it.
func (h Home) Lock() (*os.File, error) {
	folder, err := os.Open(string(h))
	if err != nil {
		return nil, err
	}
	// A process that an agent was just starting when it was killed has a copy of its
	// lock, until it becomes another program or hears that its parent is gone.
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
		err = fmt.Errorf("another agent is running with %s", h)
		if pid := h.LockedBy(); pid != "" {
			err = fmt.Errorf("%w: process %s", err, pid)
		}
		return nil, &Problem{
			Err:  err,
			Next: "stop that one first, or name another home by --home",
		}
	}
	return nil, fmt.Errorf("locking %s: %w", h, err)
}

// lockFolder locks a folder, or fails at once if another process has.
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
