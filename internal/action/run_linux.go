package action

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	maxOutput = 4 << 10
	// outputTime is how long output is waited for after the end of a command. A service that it
	// has started may keep it open for good.
	outputTime = time.Second
)

// environment is all that an action finds. PATH is that of handlers.
var environment = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/", "LANG=C.UTF-8"}

// Run runs an action without input, and returns the end of what it has printed. After limit the command
// is killed; what it has started in a session of its own, as services are, lives on.
//
// If systemd has started this process as root, the command has all rights of root, and goes on when this
// process ends. Otherwise it has the rights of this process, and is killed with it, or when ctx ends.
// stopping is closed when this process is about to end.
func (a Action) Run(ctx context.Context, limit time.Duration, stopping <-chan struct{}) (Outcome, []byte) {
	var refused []byte
	if hasManager() {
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
	outcome, output := a.runHere(ctx)
	return outcome, append(refused, output...)
}

// runHere runs an action as a child of this process, until ctx ends.
func (a Action) runHere(ctx context.Context) (outcome Outcome, output []byte) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		// The kernel sends Pdeathsig when the thread ends that started the process.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		outcome, output = a.run(ctx)
	}()
	<-done
	return outcome, output
}

func (a Action) run(ctx context.Context) (Outcome, []byte) {
	if err := closeInherited(); err != nil {
		return NotCompleted("not run: " + err.Error()), nil
	}
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", a.Line)
	cmd.Dir, cmd.Env = "/", environment
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = outputTime
	var output tailBuffer
	cmd.Stdout, cmd.Stderr = &output, &output
	err := cmd.Run()
	switch state := cmd.ProcessState; {
	case state == nil:
		return NotCompleted("not run: " + err.Error()), nil
	case state.Exited():
		return Outcome{ExitCode: state.ExitCode()}, output.text
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return NotCompleted("killed: it took too long"), output.text
	case ctx.Err() != nil:
		return NotCompleted("killed: the agent is stopping"), output.text
	}
	return NotCompleted("ended by a signal: " + err.Error()), output.text
}

// closeInherited has the descriptors that were open when this process started closed in those
// that it starts (threat L04). All others are marked so already.
func closeInherited() error {
	entries, err := os.ReadDir("/proc/self/fd")
	for _, entry := range entries {
		if fd, err := strconv.Atoi(entry.Name()); err == nil && fd > 2 {
			unix.CloseOnExec(fd)
		}
	}
	return err
}

// tailBuffer keeps the end of what is written to it.
type tailBuffer struct{ text []byte }

func (e *tailBuffer) Write(p []byte) (int, error) {
	e.text = append(e.text, p...)
	if more := len(e.text) - maxOutput; more > 0 {
		e.text = e.text[:copy(e.text, e.text[more:])]
	}
	return len(p), nil
}
