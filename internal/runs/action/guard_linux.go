package action

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// runGuard is a shell that kills a job if this process is killed. The guard holds the lock of the run until then.
// Pdeathsig would reach only the command's own shell.
type runGuard struct {
	cmd   *exec.Cmd
	input io.WriteCloser
}

// killArgument is the first argument that makes this program kill a job.
const killArgument = "secgossip-kill-action"

// guardScript reads the process id of a job's shell, and kills that job unless a second line follows. Descriptor 3 is
// this program. If the program cannot start, the guard kills at least the shell's group.
const guardScript = `read -r leader && [ "$leader" ] && ! read -r finished && ` +
	`{ /proc/self/fd/3 ` + killArgument + ` "$leader" || kill -KILL "-$leader"; }`

// startGuard starts a guard. For an action with a user, it first waits for the lock. The caller must call stopGuard.
func (a Action) startGuard(ctx context.Context) (*runGuard, error) {
	program, err := os.OpenFile("/proc/self/exe", unix.O_PATH, 0) // an upgrade may replace the path of the program
	if err != nil {
		return nil, err
	}
	defer program.Close()
	cmd := newHelperCommand(guardScript, program)
	if a.HasUser() {
		lock, err := a.awaitLock(ctx)
		if err != nil {
			return nil, err
		}
		defer lock.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, lock)
	}
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return &runGuard{cmd, input}, nil
}

func (g *runGuard) watchJob(leader int) { fmt.Fprintln(g.input, leader) }

// stopGuard releases the lock, and leaves the remaining processes of the command alone.
func (g *runGuard) stopGuard() {
	fmt.Fprintln(g.input)
	_ = g.cmd.Wait() // the exit code has no meaning
}

// killJob kills the job whose shell has this process id.
func killJob(pid string) error {
	leader, err := strconv.Atoi(pid)
	if err != nil || leader <= 1 {
		return fmt.Errorf("%q is not the process of an action", pid)
	}
	signalGroups(listJobGroups(leader), syscall.SIGKILL)
	return nil
}
