package action

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// An action can outlive its agent, so a lock on Action.LockFile keeps two runs apart. The command does not inherit the
// lock, because a daemon that it starts would then block all later runs.

// lockPollInterval is the pause between two attempts to take the lock.
const lockPollInterval = 100 * time.Millisecond

// AwaitIdle waits until no run of the action is active. It returns at once for an action without a user.
func (a Action) AwaitIdle(ctx context.Context) error {
	if !a.HasUser() {
		return nil
	}
	lock, err := a.awaitLock(ctx)
	if err != nil {
		return err
	}
	return lock.Close()
}

// awaitLock returns the locked file. The time limit of the earlier run also limits the wait.
func (a Action) awaitLock(ctx context.Context) (*os.File, error) {
	lock, err := os.OpenFile(a.LockFile, os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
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
			return nil, fmt.Errorf("cannot lock %s: %w", a.LockFile, err)
		}
		if !retry.Sleep(ctx, lockPollInterval) {
			lock.Close()
			return nil, errors.New("an earlier run of the action has not finished")
		}
	}
}

// runGuard is a shell that holds the lock of a run. If this process is killed, the guard kills the command's process
// group before the lock is released. Pdeathsig would kill only the command's own shell.
type runGuard struct {
	cmd   *exec.Cmd
	input io.WriteCloser
}

// guardScript reads the id of a process group, and kills that group unless a second line follows.
const guardScript = `read -r group && [ "$group" ] && ! read -r finished && kill -KILL "-$group"`

// startGuard waits for the lock, and passes it to a new guard. The caller must call releaseLock.
func (a Action) startGuard(ctx context.Context) (*runGuard, error) {
	lock, err := a.awaitLock(ctx)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	cmd := newHelperCommand(guardScript, lock)
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return &runGuard{cmd, input}, nil
}

func (g *runGuard) watchGroup(leader int) { fmt.Fprintln(g.input, leader) }

// releaseLock stops the guard, and leaves the remaining processes of the command alone.
func (g *runGuard) releaseLock() {
	fmt.Fprintln(g.input)
	_ = g.cmd.Wait() // the exit code has no meaning
}
