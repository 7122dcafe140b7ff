// Package runner is the process of an agent that runs handlers and providers, and may be
// root. It opens no socket and holds no private key. It believes nothing that the network
// process says of an event, only what a client has signed.
package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/accounts"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/internal/logs"
	"github.com/secgossip/secgossip/internal/ports"
	"github.com/secgossip/secgossip/internal/settings"
	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/internal/systemd"
)

// exitTimeout is how long the network process may take to leave the cluster and end. After that it
// is killed.
const exitTimeout = 60 * time.Second

// Host does for the runner what this package cannot do, since it may not import what opens
// sockets.
type Host struct {
	// Spawn starts the network process. It passes the locked folders of the home and of the
	// state directory on. log is for systems where the network process is a part of this one.
	Spawn func(home, stateDir *os.File, log io.Writer) (*Network, error)

	// CheckDescriptors returns an error if the limit of open files is too low for an agent
	// that runs that many handlers and providers at once.
	CheckDescriptors func(runs int) error

	Release string // the version of the program
}

// Network is the network process that Spawn has started.
type Network struct {
	Pipe   link.Pipe
	Exited <-chan error // gets one value when it has ended
	Kill   func()

	OwnMounts bool // it has a mount namespace of its own
}

// Run makes this process the runner of an agent. It starts the network process and
// returns when a signal, a client or a problem has ended both. reread reads the settings
// again for a reload; nil keeps them.
func Run(host Host, at home.Home, settings settings.Settings, reread func() (settings.Settings, error), log io.Writer, signals <-chan os.Signal) (err error) {
	logs.SurviveBrokenPipe()
	lines := logs.NewLines(log)
	defer lines.Close()
	log = lines
	manager := systemd.Connect()
	defer func() { manager.Status(lastStatus(err)) }()
	plan, err := settings.Plan()
	if err != nil {
		return fmt.Errorf("%w: %w", link.ErrSetup, err)
	}
	if err := host.CheckDescriptors(plan.RunsAtOnce()); err != nil {
		return fmt.Errorf("%w: %w", link.ErrSetup, err)
	}
	who, err := chooseAccount(at, settings, plan)
	if err != nil {
		return fmt.Errorf("%w: %w", link.ErrSetup, err)
	}
	logger := slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: plan.Level}))
	// The network process shares the lock, which lasts until both have ended.
	lock, lockErr := awaitLock(at, link.InUseTimeout, logger, signals)
	if lockErr != nil && !errors.Is(lockErr, fs.ErrNotExist) {
		return ignoreCanceledStart(lockErr)
	}
	defer lock.Close()
	if lockErr == nil {
		dir := at.StateDir(settings.StateDir)
		if err := at.Recover(dir); err != nil {
			return dir.Explain(fmt.Errorf("completing what a killed command has left: %w", err))
		}
	}
	if err := awaitClock(at, at.StateDir(settings.StateDir), manager, logger, signals); err != nil {
		return ignoreCanceledStart(err)
	}
	gate := &logs.Gate{To: log}
	defer gate.Release("")
	// If there is no home, the error of New says what to do.
	r, err := New(at, settings, plan, who, gate)
	if err != nil {
		return err
	}
	r.host, r.rereadSettings, r.manager = host, reread, manager
	if lockErr != nil {
		return errors.Join(lockErr, r.Close())
	}
	text, err := encodeNetworkSettings(settings)
	if err != nil {
		return errors.Join(err, r.Close())
	}
	stateLock := lock
	if r.stateDir != at.Inside() {
		if stateLock, err = awaitLock(home.Home(r.stateDir), link.InUseTimeout, logger, signals); err != nil {
			return errors.Join(err, r.Close())
		}
		defer stateLock.Close()
	}
	// By then the network process may not write to the folder any more.
	defer func() { _ = os.Remove(r.stateDir.Socket()) }()
	network, err := host.Spawn(lock, stateLock, log)
	if err != nil {
		return errors.Join(fmt.Errorf("starting the network process: %w", err), r.Close())
	}
	l := link.New(network.Pipe, link.Runner)
	err = l.Send(&link.StartConfig{
		Home: string(at), Settings: text, Handlers: link.Text(settings.HandlersText(plan)+r.degradedText(), link.MaxText/2),
		SwitchUser: who.isOtherUser, UID: who.uid, GID: who.gid, StateDir: string(r.stateDir), OwnMounts: network.OwnMounts, SendsNameServers: r.mustSendNameServers(),
		Release: host.Release,
	})
	if err == nil {
		err = r.progress.restoreOutcomes(l)
	}
	if err == nil {
		err = sendEventFilter(l, plan.Handlers)
	}
	if err != nil {
		err = fmt.Errorf("%w: the settings: %w", link.ErrSetup, err)
	} else {
		err = r.superviseNetwork(l, gate, signals)
	}
	return errors.Join(err, r.endProcesses(l, network))
}

// encodeNetworkSettings returns the settings for the network process. The network process starts no program, so it cannot ask LDAP
// or another directory for the number of a group.
func encodeNetworkSettings(s settings.Settings) ([]byte, error) {
	if group, err := accounts.Group(s.LocalGroup); err == nil {
		s.LocalGroup = group.Gid
	}
	return s.ForNetwork()
}

// ignoreCanceledStart returns err, or nil if the agent was stopped before it had started: that is
// no failure.
func ignoreCanceledStart(err error) error {
	if errors.Is(err, link.ErrStartCanceled) {
		return nil
	}
	return err
}

// duplicateSignalWindow is the time within which two equal signals count as one. Nobody types faster.
const duplicateSignalWindow = 100 * time.Millisecond

// superviseNetwork serves the network process, and passes signals on to it, until the agent has
// ended.
func (r *Runner) superviseNetwork(l *link.Link, gate *logs.Gate, signals <-chan os.Signal) error {
	type end struct {
		final *link.ExitStatus
		err   error
	}
	served := make(chan end, 1)
	go func() {
		final, err := r.Serve(l, func() { gate.Release("") })
		served <- end{final, err}
	}()
	var overdue <-chan time.Time
	stops := 0
	var last os.Signal
	var at time.Time // of the last
	for {
		select {
		case end := <-served:
			r.manager.Stopping("handlers are finishing")
			// However it ended: the events that handlers still have are accepted, and
			// must run.
			if stops < 2 {
				r.drain(gate, signals)
			}
			switch {
			case end.final != nil && end.final.Problem == "":
				return nil
			case end.final != nil:
				end.final.Hint = ports.Hint(end.final.Hint, r.addressHolder)
				return &exitError{end.final}
			case errors.Is(end.err, io.EOF):
				return errors.New("the network process ended by itself")
			}
			return end.err
		case <-overdue:
			return errors.New("the network process did not end in time, and was killed")
		case s := <-signals:
			if s == syscall.SIGHUP {
				_, _ = fmt.Fprintln(gate, "==> Caught SIGHUP, reading settings and identity again...")
				r.queueReload(bySignal) // if there is no room, others follow
				continue
			}
			// A terminal and timeout(1) may send one signal twice, to the process and to its
			// group. Nobody means the second.
			if now := time.Now(); s != last || now.Sub(at) > duplicateSignalWindow {
				last, at = s, now
			} else {
				continue
			}
			r.handlers.Stopping()
			if stops++; overdue == nil {
				overdue = time.After(exitTimeout)
			}
			name, leave := r.leavesOnSignal(s)
			what := "stopping"
			if leave {
				what = "leaving the cluster"
			}
			_, _ = fmt.Fprintf(gate, "==> Caught %s, %s...\n", name, what)
			r.manager.Stopping(what)
			r.progress.reportBegun()
			if err := l.Send(&link.Stop{Leave: leave}); err != nil && !errors.Is(err, link.ErrClosed) {
				return err
			}
		}
	}
}

// leavesOnSignal reports whether a signal to stop makes the node leave the cluster first. name is the
// signal's.
func (r *Runner) leavesOnSignal(s os.Signal) (name string, leave bool) {
	now := r.currentSettings.Load()
	if s == syscall.SIGTERM {
		return "SIGTERM", now.LeaveOnTerminate
	}
	return "SIGINT", !now.SkipLeaveOnInterrupt
}

const (
	// drainTime is how long new runs may begin after the agent was stopped. Events that still
	// wait then are on disk, and run after the next start.
	drainTime = 3 * time.Second

	// finishTime is how long runs that have begun may take after that. The whole stop then
	// takes less than the 90 s that systemd waits.
	finishTime = 60 * time.Second
)

// drain waits for the handlers to finish. A second signal ends the wait.
func (r *Runner) drain(log io.Writer, signals <-chan os.Signal) {
	ctx, cancel := context.WithTimeout(context.Background(), drainTime+finishTime)
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		begin, cancel := context.WithTimeout(ctx, drainTime)
		defer cancel()
		if r.handlers.Drain(begin) || ctx.Err() != nil {
			return
		}
		_, _ = fmt.Fprintln(log, "==> Waiting for handlers to finish; another signal stops them...")
		if !r.handlers.Finish(ctx) && ctx.Err() == context.DeadlineExceeded {
			r.logger.Warn("handlers did not end in time and are stopped")
		}
	}()
	for {
		select {
		case <-done:
			return
		case s := <-signals:
			if s == syscall.SIGHUP {
				continue // there is nothing left to reload
			}
			_, _ = fmt.Fprintln(log, "==> Caught a second signal, stopping handlers at once...")
			cancel()
		}
	}
}

// endProcesses stops the handlers that still run and the network process, whatever state that is in.
func (r *Runner) endProcesses(l *link.Link, network *Network) error {
	problems := []error{r.Close()}
	_ = l.Close() // an error means that the other end is gone already
	select {
	case <-network.Exited:
	case <-time.After(link.CloseTimeout):
		network.Kill()
		select {
		case <-network.Exited:
		case <-time.After(link.CloseTimeout):
			problems = append(problems, errors.New("the network process could not be killed"))
		}
	}
	return errors.Join(problems...)
}

// exitError is the error with which the network process ended.
type exitError struct{ final *link.ExitStatus }

func (e *exitError) Error() string { return e.final.Problem }

func (e *exitError) Hint() string { text, _ := shell.ReadStep(e.final.Hint); return text }

// Step is Hint with the hosts of its commands, as package shell has them.
func (e *exitError) Step() string { return e.final.Hint }

func (e *exitError) Is(target error) bool {
	return target == link.ErrSetup && e.final.Setup
}
