package action

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"os/user"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/parse/cmdline"
)

// pathVariable is the same as for handlers.
const pathVariable = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// newEnvironment returns the complete environment of an action. HOME is the home of this process's user, as in cron,
// so that git and docker find their credentials.
func newEnvironment() []string {
	home := "/"
	if account, err := user.LookupId(strconv.Itoa(os.Geteuid())); err == nil && account.HomeDir != "" {
		home = account.HomeDir
	}
	return []string{pathVariable, "HOME=" + home, "LANG=C.UTF-8"}
}

// Run runs an action without input, and returns its report. After limit, terminateJob ends the whole job. Daemons that
// have detached themselves survive.
//
// If systemd started this process as root, the command runs as a separate service without the limits of its unit
// and survives this process. Otherwise it has the limits of this process, and is killed when this process
// or ctx ends. The caller closes stopping when this process is about to end. The cause ErrCancelled ends the command
// in both cases.
func (a Action) Run(ctx context.Context, limit time.Duration, stopping <-chan struct{}) Report {
	var refused []byte
	if IsRootSystemdService() {
		report, err := a.runAsService(ctx, limit, stopping)
		if err == nil {
			return report
		}
		if !errors.Is(err, errNotStarted) {
			return Report{Outcome: NotCompleted(err.Error())}
		}
		refused = []byte(err.Error() + "\n")
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	report := a.runAsChild(ctx)
	report.Output = append(refused, report.Output...)
	return report
}

// runAsChild runs an action as a child of this process, until ctx ends.
func (a Action) runAsChild(ctx context.Context) Report {
	if err := setCloseOnExec(); err != nil {
		return NotRun("not run: " + err.Error())
	}
	if a.HasUser() {
		return a.runAsUser(ctx)
	}
	output := new(tailBuffer)
	cmd := newShellCommand(ctx, "/bin/sh")
	cmd.Env = append(cmd.Env, cmdline.FormatVariable("", a.Line))
	report := a.runCommand(ctx, cmd, output, output)
	report.Output = output.text
	return report
}

// newShellCommand returns the command for an action of the current user. The caller adds cmdline.Variable to the
// environment. Only runGuarded can run the command.
//
// The shell stops at the first error. It gets no pipefail, which would break `| head`.
func newShellCommand(ctx context.Context, shell string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", gateScript, "sh", shell, "-ec", cmdline.EvalVariable)
	cmd.Dir = "/"
	cmd.Env = newEnvironment()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

// newHelperCommand returns a shell that gets file as descriptor 3. It has its own session, because it may have to
// outlive this process.
func newHelperCommand(script string, file *os.File) *exec.Cmd {
	cmd := exec.Command("/bin/sh", "-c", script)
	cmd.Dir = "/"
	cmd.Env = []string{pathVariable}
	cmd.ExtraFiles = []*os.File{file}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

// runCommand calls runAndCollect, and returns a report without output. ctx is the context of cmd.
func (a Action) runCommand(ctx context.Context, cmd *exec.Cmd, stdout, stderr io.Writer) Report {
	var ended termination // needs no lock, because cmd.Wait returns only after cmd.Cancel has returned
	cmd.Cancel = func() error {
		grace := CleanupTime
		if isAgentStopping(ctx) {
			grace = graceTime
		}
		ended = terminateJob(cmd.Process.Pid, grace, a.Kill)
		return nil
	}
	errCh := make(chan error)
	go func() {
		// The thread stays locked, because its keyring may change.
		runtime.LockOSThread()
		if err := leaveSessionKeyring(cmd); err != nil {
			errCh <- err
			return
		}
		errCh <- a.runAndCollect(ctx, cmd, stdout, stderr)
	}()
	err := <-errCh
	state := cmd.ProcessState
	if state == nil {
		return NotRun("not run: " + err.Error())
	}
	report := Report{IsKilled: ended.hasKilled}
	switch cause := context.Cause(ctx); {
	case state.Exited() && !ended.hasSignaled:
		report.Outcome.ExitCode = state.ExitCode()
	case cause == context.DeadlineExceeded && ended.hasKilled:
		report.Outcome, report.Ending = NotCompleted("killed: it took too long, and may be half done"), TimedOut
	case cause == context.DeadlineExceeded:
		report.Outcome, report.Ending = NotCompleted("ended: it took too long, and may be half done"), TimedOut
	case cause == ErrCancelled, cause == errServiceStopped:
		report.Outcome = NotCompleted(cause.Error())
	case cause != nil:
		report.Outcome, report.Ending = NotCompleted("killed: the agent is stopping"), Interrupted
	default:
		report.Outcome = NotCompleted("ended by a signal: " + err.Error())
		report.Signal = state.Sys().(syscall.WaitStatus).Signal()
	}
	return report
}

// isAgentStopping reports whether ctx has ended for another cause than a stop or a time limit.
func isAgentStopping(ctx context.Context) bool {
	return !slices.Contains([]error{nil, context.DeadlineExceeded, ErrCancelled, errServiceStopped}, context.Cause(ctx))
}

// setCloseOnExec sets close-on-exec on all descriptors above 2, so that an action does not get the
// descriptors that this process inherited (threat L04).
func setCloseOnExec() error {
	entries, err := os.ReadDir("/proc/self/fd")
	for _, entry := range entries {
		if fd, err := strconv.Atoi(entry.Name()); err == nil && fd > 2 {
			unix.CloseOnExec(fd)
		}
	}
	return err
}
