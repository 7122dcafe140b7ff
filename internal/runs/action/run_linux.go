package action

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"os/user"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// graceTime is the time between SIGTERM and SIGKILL, as for handlers.
const graceTime = 3 * time.Second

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

// Run runs an action without input, and returns its outcome and the end of its output. After limit, the
// command gets SIGTERM, and SIGKILL after graceTime. Processes in their own session, such as services, survive.
//
// If systemd started this process as root, the command runs as a separate service with full root privileges
// and survives this process. Otherwise it has the privileges of this process, and is killed when this process
// or ctx ends. The caller closes stopping when this process is about to end. The cause ErrCancelled ends the command
// in both cases.
func (a Action) Run(ctx context.Context, limit time.Duration, stopping <-chan struct{}) (Outcome, []byte) {
	var refused []byte
	if isRootSystemdService() {
		r, err := a.runAsService(ctx, limit, stopping)
		if err == nil {
			return r.Outcome, r.Output
		}
		if !errors.Is(err, errNotStarted) {
			return NotCompleted(err.Error()), nil
		}
		refused = []byte(err.Error() + "\n")
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	outcome, output := a.runAsChild(ctx)
	return outcome, append(refused, output...)
}

// runAsChild runs an action as a child of this process, until ctx ends.
func (a Action) runAsChild(ctx context.Context) (Outcome, []byte) {
	// Lock the thread, because the kernel sends Pdeathsig when the parent thread ends.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := setCloseOnExec(); err != nil {
		return NotCompleted("not run: " + err.Error()), nil
	}
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", a.Line)
	cmd.Dir, cmd.Env = "/", newEnvironment()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	isTerminated := false // needs no lock, because cmd.Run returns only after cmd.Cancel has returned
	cmd.Cancel = func() error {
		isTerminated = terminateGroup(cmd.Process.Pid)
		return nil
	}
	output, err := runAndCollect(cmd)
	switch state := cmd.ProcessState; {
	case state == nil:
		return NotCompleted("not run: " + err.Error()), nil
	case state.Exited() && !isTerminated:
		return Outcome{ExitCode: state.ExitCode()}, output
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return NotCompleted("killed: it took too long"), output
	case context.Cause(ctx) == ErrCancelled, context.Cause(ctx) == errServiceStopped:
		return NotCompleted(context.Cause(ctx).Error()), output
	case ctx.Err() != nil:
		return NotCompleted("killed: the agent is stopping"), output
	}
	return NotCompleted("ended by a signal: " + err.Error()), output
}

// terminateGroup sends SIGTERM to a process group, and SIGKILL if the group still exists after graceTime. It reports
// whether the group existed.
func terminateGroup(leader int) bool {
	if syscall.Kill(-leader, syscall.SIGTERM) != nil {
		return false
	}
	for end := time.Now().Add(graceTime); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if syscall.Kill(-leader, 0) != nil {
			return true
		}
	}
	_ = syscall.Kill(-leader, syscall.SIGKILL) // the group may have ended by now
	return true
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
