package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// dyingTime is how long a run waits for killed processes to disappear. They die at once, but the host's
	// init may be slow to reap them.
	dyingTime = 100 * time.Millisecond
	// killTime is how long a run waits for its killed shim, which may exit late on an overloaded host. Giving
	// up leaves a zombie.
	killTime = 5 * time.Second
	// pipeTime is how long a finished run waits for remaining output. Only a process that left the program's
	// process group can still hold the pipes.
	pipeTime = time.Second
	// answerTime is how long a pre-forked shim may take to answer. It normally needs a few milliseconds, but
	// a stopped process never answers.
	answerTime = time.Second
)

// Run runs the program once. At the timeout or when ctx ends, the run gets SIGTERM, and SIGKILL after GraceTime.
// Run returns when the program and its process group are gone.
func (c *Confinement) Run(ctx context.Context, run Run) Result {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	p, err := openProgram(c.path, c.agentUID)
	if err != nil {
		return notRunResult(err)
	}
	defer p.close()
	return c.attemptRun(ctx, p, run, nil)
}

// attemptRun runs a checked program. A self-test passes change to modify the run before it starts.
//
// A normal run uses the pre-forked shim if there is one. If that shim fails before it executes the program,
// attemptRun retries with a new shim.
func (c *Confinement) attemptRun(ctx context.Context, p *program, run Run, change func(*preparedRun) error) Result {
	if run.Begin != nil {
		run.Begin = sync.OnceValue(run.Begin) // a retry must not call Begin again
	}
	if change == nil {
		if s := c.spareShim.takeShim(p); s != nil {
			result, again := s.runProgram(ctx, p, run, nil)
			if !again || ctx.Err() != nil {
				return result
			}
			c.logger.Debug("pre-forked shim failed, starting another", "program", p.path, "err", result.Err)
		}
	}
	s, err := c.newShim()
	if err != nil {
		return notRunResult(err)
	}
	result, _ := s.runProgram(ctx, p, run, change)
	return result
}

// preparedRun is a run whose job has not been sent yet.
type preparedRun struct {
	*shim
	job       *job
	program   *program
	selfTest  *os.File // executed instead of the program; nil in a normal run
	stdin     []byte
	extraFile *os.File       // Run.ExtraFile
	begin     func() error   // Run.Begin
	maxWhole  int            // Run.MaxStdout
	refusals  *socketRefuser // nil if the shim sent no seccomp listener
}

// runProgram runs a program in this shim and then ends the shim. again is true if the program did not start and
// another shim might succeed.
func (s *shim) runProgram(ctx context.Context, p *program, run Run, change func(*preparedRun) error) (result Result, again bool) {
	defer s.endShim()
	ready, err := s.prepareShim(p, run)
	if err == nil && change != nil {
		err = change(ready)
	}
	if err == nil && s.pid == 0 {
		err = s.startShim(ready.executable())
	}
	if err != nil {
		return notRunResult(err), s.view != nil
	}
	result, again = ready.superviseRun(ctx)
	result.Preforked = s.view != nil
	return result, again
}

func (s *shim) prepareShim(p *program, run Run) (*preparedRun, error) {
	file, err := s.dir.writeInputFile(run.File)
	if err != nil {
		return nil, err
	}
	env, stdin, err := run.Input(s.dir.work, file)
	if err != nil {
		return nil, err
	}
	argv, err := s.dir.stageArguments(p, s.c.path)
	if err != nil {
		return nil, err
	}
	job := &job{spec: s.spec, Program: s.c.path, Argv: append(argv, run.Arguments...), Env: s.c.withHome(env, s.dir.work)}
	if run.ExtraFile != nil {
		job.PassedAs = run.ExtraFD
	}
	return &preparedRun{shim: s, job: job, program: p, stdin: stdin, extraFile: run.ExtraFile, begin: run.Begin, maxWhole: run.MaxStdout}, nil
}

// executable returns the file that the kernel executes.
func (r *preparedRun) executable() *os.File {
	if r.selfTest != nil {
		return r.selfTest
	}
	return r.program.executable()
}

// filesOfJob returns the files that are sent with the job, in the order of job.descriptors.
func (r *preparedRun) filesOfJob() []*os.File {
	files := []*os.File{r.program.executable()}
	if r.selfTest != nil {
		files = append(files, r.selfTest)
	}
	if r.job.Script {
		files = append(files, r.program.file)
	}
	if r.extraFile != nil {
		files = append(files, r.extraFile)
	}
	return files
}

func notRunResult(err error) Result {
	return Result{ExitCode: -1, Err: fmt.Errorf("not run: %w", err)}
}

// superviseRun sends the job, copies input and output, and finally kills the whole process group. again has
// the same meaning as in shim.run.
func (r *preparedRun) superviseRun(ctx context.Context) (result Result, again bool) {
	pipes := r.pipes
	exited := make(chan struct{})
	var killer sync.WaitGroup
	var hasJob atomic.Bool
	var terminatedAt atomic.Pointer[time.Time]
	killer.Go(func() {
		select {
		case <-ctx.Done():
			if hasJob.Load() {
				terminatedAt.Store(new(time.Now()))
				r.terminate(exited)
			}
			killGroup(r.pid)
		case <-exited:
		}
	})
	status, statusErr := r.readReport(confinedMark)
	defer func() { result.TriedNetwork = r.refusals.stopRefusing() }()
	var sendErr error
	if confined := status == confinedMark; confined {
		status = ""
		if r.begin != nil {
			if err := r.begin(); err != nil {
				close(exited)
				killer.Wait()
				return Result{ExitCode: -1, Err: err}, false
			}
		}
		sendErr = sendJob(pipes.control.agentEnd, r.job, r.filesOfJob())
		hasJob.Store(sendErr == nil)
	}

	stdout, stderr := capture{maxWhole: r.maxWhole}, capture{}
	var copies sync.WaitGroup
	// Copy errors do not fail the run. A program need not read its input, and its exit code shows whether its
	// output is complete.
	var stdoutErr, stderrErr error
	copies.Go(func() { _, stdoutErr = io.Copy(&stdout, pipes.stdout.agentEnd) })
	copies.Go(func() { _, stderrErr = io.Copy(&stderr, pipes.stderr.agentEnd) })
	copies.Go(func() {
		_, _ = pipes.stdin.agentEnd.Write(r.stdin)
		pipes.stdin.agentEnd.Close()
	})

	if sendErr != nil {
		killGroup(r.pid)
	}
	if status == "" && statusErr == nil {
		status, statusErr = r.readReport("")
	}
	waitErr := waitUntilExited(r.pid)
	var left Remains
	terminated := terminatedAt.Load()
	switch {
	case r.spec.hasPIDNamespace() || r.selfTest != nil:
	case terminated != nil:
		awaitSession(r.pid, GraceTime-time.Since(*terminated))
	case ctx.Err() == nil:
		left = Remains{Processes: awaitSession(r.pid, lingerTime), Files: filesIn(r.dir.work)}
	}
	close(exited)
	killer.Wait()
	state, reapErr := r.reap()
	end := time.Now().Add(pipeTime)
	_ = pipes.stdout.agentEnd.SetReadDeadline(end)
	_ = pipes.stderr.agentEnd.SetReadDeadline(end)
	_ = pipes.stdin.agentEnd.SetWriteDeadline(time.Now())
	copies.Wait()
	outlived := errors.Is(errors.Join(stdoutErr, stderrErr), os.ErrDeadlineExceeded)
	if outlived && r.selfTest == nil {
		r.c.logger.Warn("a process left its handler's process group and still runs", "program", r.program.path)
	}

	result = Result{
		ExitCode: -1, Stdout: stdout.output(), Stderr: stderr.output(), WholeStdout: stdout.wholeOutput, Remains: left, Reached: r.reachedLimits, hasSurvivor: outlived,
	}
	ready := result.readExit(ctx, status, state)
	if terminated != nil {
		// The program has not completed its work, even if it exits with 0 after SIGTERM.
		result.ExitCode, result.Signal, result.Remains, result.Err = -1, 0, Remains{}, killReason(ctx)
	}
	if err := errors.Join(statusErr, waitErr, reapErr); err != nil {
		// If it is unknown whether the program ran, report it as started, so that the caller does not repeat
		// the run.
		result.Started, result.ExitCode, result.Err = result.Started || statusErr != nil, -1, err
		return result, false
	}
	if sendErr != nil && status == "" {
		result.Err = fmt.Errorf("not run: %w", sendErr)
	}
	return result, !ready
}

// readReport reads the status of the shim. If the first message equals first, it returns only that message.
// Otherwise it reads until the control socket closes, which happens when the shim executes the program or
// exits. It kills a pre-forked shim that sends nothing within answerTime.
func (r *preparedRun) readReport(first string) (string, error) {
	control := r.pipes.control.agentEnd
	if r.view != nil {
		_ = control.SetReadDeadline(time.Now().Add(answerTime))
	}
	said := make([]byte, maxStatus)
	n, listener, err := receiveStatus(control, said)
	if listener != nil {
		r.refusals = answerRefusals(listener)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		killGroup(r.pid)
		err = nil
	}
	_ = control.SetReadDeadline(time.Time{})
	var rest []byte
	if err == nil && (first == "" || string(said[:n]) != first) {
		rest, err = io.ReadAll(io.LimitReader(control, maxStatus))
	}
	if err == io.EOF || errors.Is(err, syscall.ECONNRESET) {
		err = nil // the shim has exited; ECONNRESET means before it read its job
	}
	return string(said[:n]) + string(rest), err
}

// readExit sets the outcome in r from the shim's status text and wait status. It reports whether the shim
// sent readyMark. If not, the program did not start.
func (r *Result) readExit(ctx context.Context, status string, wait unix.WaitStatus) bool {
	ready, end, problem := parseStatus(status)
	r.Started = ready && problem == ""
	if end != nil {
		r.Remains, r.Reached.Scratch = end.Remains, end.Full
	}
	switch {
	case end != nil && end.Status.Signaled():
		r.Signal = end.Status.Signal()
		r.Err = fmt.Errorf("handler ended by a signal: %v", r.Signal)
	case end != nil:
		r.ExitCode = end.Status.ExitStatus()
	case wait.Signaled() && wait.Signal() == syscall.SIGKILL && ctx.Err() != nil:
		r.Err = killReason(ctx)
	case problem != "":
		r.Err = fmt.Errorf("not run: %s", problem)
	case !ready && wait.Exited() && wait.ExitStatus() == 0:
		r.Err = errors.New("not run: the program was started as a shim but did not act as one: call handler.ShimMain first in main")
	case !ready:
		r.Err = fmt.Errorf("not run: the shim ended early (status %#x): %s", int(wait), Excerpt(r.Stderr))
	case wait.Signaled():
		r.Signal = wait.Signal()
		r.Err = fmt.Errorf("handler ended by a signal: %v", r.Signal)
	default:
		r.ExitCode = wait.ExitStatus()
	}
	return ready
}

// killReason returns the error for a run that was ended because ctx is done.
func killReason(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return ErrTimeout
	}
	return ErrClosed
}
