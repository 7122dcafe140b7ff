package homedir

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/problem"
)

// Lock prevents other processes from using this home, until the returned file is closed or the process exits.
func (h Home) Lock() (*os.File, error) {
	lock, err := lockFolder(string(h))
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, problem.New(fmt.Errorf("%w %s", ErrLocked, h),
			"stop that agent first, or specify another home with --home")
	}
	return lock, err
}

// lockFolder locks a folder. It returns syscall.EWOULDBLOCK immediately if another process holds the lock.
func lockFolder(path string) (*os.File, error) { return disk.LockFolder(path) }
