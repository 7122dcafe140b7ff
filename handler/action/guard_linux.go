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
//
// The job has no Pdeathsig. SIGKILL would detach the shell's children before the guard has found them. SIGSTOP can
// arrive before execve(2), and the stopped child would keep all locks of this process for ever.
type runGuard struct {
	cmd   *exec.Cmd
	input io.WriteCloser
}

// killArgument is the first argument that makes this program kill a job.
const killArgument = "secgossip-kill-action"

// guardScript reads the process id of a job's shell, and kills that job unless a second line follows. The guard first
// stops the shell, which then starts no further command and keeps its children. Descriptor 3 is this program. If the
// program cannot start, the guard kills at least the shell's group.
const guardScript = `read -r leader && [ "$leader" ] && ! read -r finished && ` +
	`{ kill -STOP "$leader"; /proc/self/fd/3 "$KILL_ARGUMENT" "$leader" || kill -KILL "-$leader"; }`

// gateScript waits for a line, and then runs its arguments without input. If this process is killed first, the script
// exits. So no command starts before its guard has the process id.
const gateScript = `read -r guarded && exec "$@" </dev/null`

// runGuarded runs a command from newShellCommand under a guard. The guard keeps the readers of the command's output
// open. Otherwise SIGPIPE could abort one step of the job, and the shell would start the next step.
func (a Action) runGuarded(ctx context.Context, cmd *exec.Cmd, readers ...*os.File) error {
	guard, err := a.startGuard(ctx, readers)
	if err != nil {
		return err
	}
	defer guard.stopGuard()
	gate, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	guard.watchJob(cmd.Process.Pid)
	fmt.Fprintln(gate)
	err = cmd.Wait()
	if cmd.ProcessState != nil && !cmd.ProcessState.Exited() {
		// A signal has ended the shell. The rest of its job must not overlap with the next run.
		terminateJob(cmd.Process.Pid, CleanupTime, a.Kill)
	}
	return err
}

// startGuard starts a guard. For an action with a user, it first waits for the lock. The caller must call stopGuard.
func (a Action) startGuard(ctx context.Context, readers []*os.File) (*runGuard, error) {
	program, err := os.OpenFile("/proc/self/exe", unix.O_PATH, 0) // an upgrade may replace the path of the program
	if err != nil {
		return nil, err
	}
	defer program.Close()
	cmd := newHelperCommand(guardScript, program)
	cmd.Env = append(cmd.Env, "KILL_ARGUMENT="+killArgument) // `pkill -f secgossip` must not match the guard
	cmd.ExtraFiles = append(cmd.ExtraFiles, readers...)
	if a.HasUser() {
		lock, err := awaitLock(ctx, a.LockFile)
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
	if !canListProcesses() {
		return syscall.Kill(-leader, syscall.SIGKILL)
	}
	newJob(leader).killProcesses()
	return nil
}
