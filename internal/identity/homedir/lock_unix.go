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
	// Retry briefly. If an agent is killed while it forks, the child holds the lock until it executes a
	// program or exits.
	folder, err := awaitFolderLock(string(h), lockTimeout)
	if err == nil || errors.As(err, new(*os.PathError)) { // an error of os.Open already names the home
		return folder, err
	}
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
