package action

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// This file is the side of the service. service_linux.go is the side of the agent.

// Main runs or kills an action and exits, if systemd or a guard has started this process for that. Otherwise it returns
// at once.
func Main() {
	var err error
	switch {
	case len(os.Args) == 5 && os.Args[1] == serviceArgument:
		err = runService(os.Args[2], os.Args[3], os.Args[4])
	case len(os.Args) == 3 && os.Args[1] == killArgument:
		err = killJob(os.Args[2])
	default:
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// runService reads an order from the agent, runs the command, and sends a report back. It opens both descriptors
// through /proc. The arguments are the agent's process ID and the numbers of the two descriptors.
func runService(agent, orders, reports string) error {
	in := func(fd string) string { return "/proc/" + agent + "/fd/" + fd }
	to, err := os.OpenFile(in(reports), os.O_WRONLY, 0) // opened first, because the agent waits while the pipe is open
	if err != nil {
		return err
	}
	defer to.Close()
	from, err := os.Open(in(orders))
	if err != nil {
		return err
	}
	defer from.Close()
	o, err := readOrder(from)
	if err != nil {
		return err
	}
	if o.ID != os.Getenv(orderIDVariable) {
		return errors.New("the agent no longer waits for this action")
	}
	// The agent may still have the order open, so a restarted service would run the command again.
	if err := os.Truncate(descriptorPath("self", int(from.Fd())), 0); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	killed, kill := signal.NotifyContext(context.Background(), killSignal)
	defer kill()
	if cancels := openCancelPipe(agent, o.CancelFD, in(orders), from); cancels != nil {
		defer cancels.Close()
		go func() {
			for _, end := range []func(){func() { cancel(ErrCancelled) }, kill} {
				if n, _ := cancels.Read(make([]byte, 1)); n == 1 { // EOF ends nothing
					end()
				}
			}
		}()
	}
	// Systemd signals only this process. The command must end too, or it could overlap with its next run.
	stopped, stopSignals := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stopSignals()
	defer context.AfterFunc(stopped, func() {
		time.AfterFunc(shutdownGraceTime, func() { cancel(errServiceStopped) })
	})()
	// After EPIPE, the agent has stopped waiting, and does not start the command itself.
	if _, err := to.WriteString(startMark); err != nil && !errors.Is(err, syscall.EPIPE) {
		return err
	}
	ordered := cmp.Or(o.AsUser, &Action{Line: o.Line, LockFile: o.LockFile})
	ordered.Kill = killed.Done()
	var sending sync.WaitGroup
	if o.WantsSnapshots {
		ordered.Live = new(LiveOutput)
		sending.Go(func() { sendSnapshots(ctx, to, ordered.Live) })
	}
	report := ordered.runAndRecord(ctx, killed, stopped.Done(), o.Limit)
	cancel(nil)
	sending.Wait()
	return sendReport(to, report)
}

// runAndRecord runs the command for at most limit, follows a shutdown, and writes the result file. ctx ends the
// command, and killed also ends the later questions to systemd. stopped is closed when systemd stops this service.
func (a Action) runAndRecord(ctx, killed context.Context, stopped <-chan struct{}, limit time.Duration) Report {
	deadline := time.Now().Add(limit)
	lockCtx, stopLockTimer := context.WithDeadline(ctx, deadline)
	defer stopLockTimer()
	finishResultFile := a.startResultFile(lockCtx)

	manager := newSystemd()
	var watch rebootWatch
	if a.MayReboot {
		timeLeft := time.Until(deadline) // a slow systemd must not use up the time of the command
		watch = a.startRebootWatch(ctx, manager)
		deadline = watch.begin.Add(timeLeft)
	}
	ctx, stopTimer := context.WithDeadline(ctx, deadline)
	defer stopTimer()
	report := a.runAsChild(ctx)

	var boot *pendingBoot
	switch {
	case report.Outcome.ExitCode == 0 && a.MayReboot:
		report, boot = watch.finishRun(killed, runEnd{deadline, ctx.Done(), stopped}, report)
	case report.Outcome.ExitCode != 0 && report.Ending == "" && context.Cause(ctx) != ErrCancelled:
		// A shutdown signals this service, but it can also make the command fail first. Without an answer, the
		// failure stands.
		if state, _ := manager.readSystemState(killed); state.isShuttingDown() {
			report.Outcome, report.Ending = NotCompleted("the host has shut down"), ShutDown
		}
	}
	finishResultFile(report, boot)
	return report
}

// sendReport sends a report to the agent. If no agent receives a failure, the error describes that failure.
func sendReport(to io.Writer, report Report) error {
	text, err := json.Marshal(report)
	if err != nil {
		return err
	}
	_, err = to.Write(text)
	if !errors.Is(err, syscall.EPIPE) {
		return err
	}
	// The agent has stopped waiting, so only systemd's journal can keep a failure.
	if outcome := report.Outcome; outcome.ExitCode != 0 {
		why := cmp.Or(outcome.Problem, "exit code "+strconv.Itoa(outcome.ExitCode))
		return fmt.Errorf("the action failed after the agent had stopped: %s: output=%q", why, report.Tail())
	}
	return nil
}

// openCancelPipe opens the pipe through which the agent cancels the action. fd is serviceOrder.CancelFD. It
// returns nil if the order has no pipe. It also returns nil if the agent has already closed the order,
// because fd may then refer to another file.
func openCancelPipe(agent string, fd int, orderPath string, order *os.File) *os.File {
	if fd == 0 {
		return nil
	}
	pipe, err := os.OpenFile(descriptorPath(agent, fd), os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	opened, openedErr := order.Stat()
	present, presentErr := os.Stat(orderPath)
	if openedErr != nil || presentErr != nil || !os.SameFile(opened, present) {
		pipe.Close()
		return nil
	}
	return pipe
}

// readOrder reads an order, but only from a memory file of this user that is named orderName. If the agent
// has exited, another user's process may have its pid.
func readOrder(from *os.File) (o serviceOrder, err error) {
	info, err := from.Stat()
	if err != nil {
		return o, err
	}
	name, err := os.Readlink(descriptorPath("self", int(from.Fd())))
	if err != nil {
		return o, err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok ||
		int(stat.Uid) != os.Geteuid() || name != "/memfd:"+orderName+" (deleted)" {
		return o, fmt.Errorf("%q is not an order from an agent", name)
	}
	return o, json.NewDecoder(from).Decode(&o)
}
