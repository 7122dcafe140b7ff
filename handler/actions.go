package handler

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
	"github.com/secgossip/secgossip/internal/runs/action"
)

// Threat L14: an action runs with the agent's privileges. A run can therefore only send the name of an action
// from its handler's settings, and no arguments. See package action.

// sharedAction is an action that one or more handlers may request. At most one run of the action is active at
// a time.
type sharedAction struct {
	action.Action
	slot chan struct{} // holds a token while the next run may begin

	mu        sync.Mutex
	nextRun   *actionRun // requested run that has not begun, or nil
	activeRun *actionRun // or nil
}

// actionRun is one run of a sharedAction. It serves all requests that arrived before it began.
type actionRun struct {
	name    string
	limit   time.Duration // longest timeout among the requests
	cancel  func()        // ends or prevents the run
	doneCh  chan struct{} // closed when outcome and output are set
	outcome action.Outcome
	output  []byte

	requesters []*actionRequests // runs of handlers that need this run; guarded by sharedAction.mu
}

// actionPause is the minimum time between two runs of an action. Events can arrive faster than a service
// restarts, and systemd refuses more than five starts in ten seconds.
const actionPause = 2 * time.Second

func newSharedAction(a action.Action) *sharedAction {
	c := &sharedAction{Action: a, slot: make(chan struct{}, 1)}
	c.slot <- struct{}{}
	return c
}

// awaitFreshOutcome requests the action and returns the outcome of a run that begins after the call. An
// earlier run might miss the changes that the handler has just made. asker holds log attributes that identify
// the requesting handler.
func (a *sharedAction) awaitFreshOutcome(
	ctx context.Context, r *Runner, by *actionRequests, limit time.Duration, asker []any,
) action.Outcome {
	if err := by.checkClient(); err != nil {
		return action.NotCompleted(err.Error())
	}
	a.mu.Lock()
	if context.Cause(by.run.ctx) == errCancelled { // checked under the lock, so that withdrawRequests misses no request
		a.mu.Unlock()
		return action.NotCompleted(errCancelled.Error())
	}
	run := a.nextRun
	if run == nil {
		runCtx, cancel := context.WithCancelCause(r.ctx)
		run = &actionRun{name: a.Name, doneCh: make(chan struct{}), cancel: func() { cancel(action.ErrCancelled) }}
		a.nextRun = run
		// Adding to r.workers is safe here, because the handler's run is part of r.workers and waits for this call.
		r.workers.Go(func() { a.runAction(runCtx, r, run, asker) })
	}
	run.limit = max(run.limit, limit)
	if !slices.Contains(run.requesters, by) {
		run.requesters = append(run.requesters, by)
	}
	a.mu.Unlock()
	by.actionRuns = append(by.actionRuns[max(0, len(by.actionRuns)+1-maxActionNotes):], run)
	select {
	case <-run.doneCh:
		return run.outcome
	case <-ctx.Done():
		return action.NotCompleted("the requester stopped waiting")
	}
}

// runAction waits for the slot and executes the action. The action runs even if all requesters have stopped
// waiting, because their changes still need it. It does not run if all their clients were revoked meanwhile.
func (a *sharedAction) runAction(ctx context.Context, r *Runner, run *actionRun, asker []any) {
	defer close(run.doneCh)
	defer run.cancel() // releases ctx
	select {
	case <-a.slot:
	case <-ctx.Done():
		run.outcome = action.NotCompleted("not run: the agent is stopping")
		if context.Cause(ctx) == action.ErrCancelled {
			run.outcome = action.NotCompleted(errCancelled.Error())
		}
		return
	}
	a.mu.Lock()
	if a.nextRun == run {
		a.nextRun = nil
	}
	a.activeRun = run
	limit, requesters := run.limit, slices.Clone(run.requesters)
	a.mu.Unlock()
	begin := time.Now()
	defer func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		pause := actionPause
		if ctx.Err() != nil {
			pause -= time.Since(begin) // shorter after a cancellation, because a rollback may be waiting
		}
		a.activeRun, run.requesters = nil, nil
		time.AfterFunc(pause, func() { a.slot <- struct{}{} })
	}()
	if len(requesters) == 0 {
		run.outcome = action.NotCompleted(errCancelled.Error())
	} else if err := checkRequesters(requesters); err != nil {
		run.outcome = action.NotCompleted(err.Error())
	} else if err := checkActionPrograms(a.Line); err != nil {
		run.outcome = action.NotCompleted("not run: " + err.Error())
	} else {
		run.outcome, run.output = a.Run(ctx, limit, r.stopCh)
		asker = append(asker, "stdout", escapeForLog(string(run.output[max(0, len(run.output)-256):])))
	}
	level := slog.LevelInfo
	if run.outcome.ExitCode != 0 {
		level = slog.LevelWarn
	}
	if run.outcome.Problem != "" {
		asker = append(asker, "err", escapeForLog(run.outcome.Problem))
	}
	attrs := append([]any{"action", a.Name, "exit", run.outcome.ExitCode, "duration", time.Since(begin)}, asker...)
	r.logger().Log(context.Background(), level, "action done", attrs...)
}

// findFailedAction returns the name and the output of the last failed run.
func findFailedAction(runs []*actionRun) (name string, output []byte) {
	for _, run := range runs {
		if isClosed(run.doneCh) && run.outcome.ExitCode != 0 {
			name, output = run.name, run.output
		}
	}
	return name, output
}

// actionsFor returns the actions that the handler spec may request, by name. It reuses an identical action of
// a current handler or of a worker in others, so that runs of that action never overlap, even across a reload.
func (r *Runner) actionsFor(spec Spec, others []*worker) map[string]*sharedAction {
	commands := make(map[string]*sharedAction)
	for name, line := range spec.Settings.Actions {
		wanted := action.Action{Name: name, Line: line}
		for _, w := range slices.Concat(r.handlers, others) {
			if c := w.actions[name]; c != nil && c.Action == wanted {
				commands[name] = c
			}
		}
		if commands[name] == nil {
			commands[name] = newSharedAction(wanted)
		}
	}
	return commands
}

// actionRequests tracks the actions that one run of a handler requests.
type actionRequests struct {
	handler      *handlerCounters // identifies the handler across reloads
	run          *activeRun
	actionRuns   []*actionRun // latest requested runs; read it after the socket is closed
	checkClient  func() error // calls Config.Permit for the event of the run
	socket       *action.Socket
	firstFailure string   // name of the first failed action; read it after the socket is closed
	notes        []string // one note per failed action; read it after the socket is closed
}

// openActionSocket creates the socket on which a run requests actions, and adds the socket to run. A handler
// without actions gets no socket.
func (w *worker) openActionSocket(r *Runner, active *activeRun, run *sandbox.Run) (a *actionRequests, err error) {
	a = &actionRequests{handler: w.handlerCounters, run: active}
	if len(w.actions) == 0 {
		return a, nil
	}
	e := active.event
	a.checkClient = func() error { return w.checkClient(e) }
	a.socket, err = action.Open(w.config.SpillDir, func(ctx context.Context, name string) action.Outcome {
		outcome := action.NotCompleted(action.ErrForbidden.Error())
		outcome.Forbidden = true
		if c := w.actions[name]; c != nil {
			asker := []any{"handler", w.number.Load(), "program", w.spec.Program, "event", e.formatKindAndName()}
			if e.EventID != "" {
				asker = append(asker, "event_id", e.EventID)
			}
			outcome = c.awaitFreshOutcome(ctx, r, a, w.actionTimeout(r), asker)
		}
		a.noteOutcome(name, outcome)
		return outcome
	})
	if err == nil {
		run.ExtraFile, run.ExtraFD = a.socket.Handle(), action.Descriptor
	}
	return a, err
}

// actionTimeout returns the time limit for an action that this handler requests. It is the longer of the
// handler's timeout and the common timeout, because a handler with short runs may request a slow action.
func (w *worker) actionTimeout(r *Runner) time.Duration {
	return max(w.spec.Settings.Timeout, time.Duration(r.timeout.Load()))
}

// maxActionNotes is the maximum number of notes about failed actions for one run.
const maxActionNotes = 5

func (a *actionRequests) noteOutcome(name string, outcome action.Outcome) {
	if outcome.ExitCode == 0 || len(a.notes) == maxActionNotes {
		return
	}
	a.firstFailure = cmp.Or(a.firstFailure, name)
	text := fmt.Sprintf("action %q: exit code %d; the log of the agent has its output", name, outcome.ExitCode)
	if outcome.Problem != "" {
		text = fmt.Sprintf("action %q: %s", name, outcome.Problem)
	}
	a.notes = append(a.notes, text)
}

// endRequests closes the action socket of a finished run and adds the failed actions to result.
func (a *actionRequests) endRequests(result *Result) {
	if a.socket != nil {
		a.socket.Close()
	}
	result.Notes = append(result.Notes, a.notes...)
	result.failedAction, result.actionRuns = a.firstFailure, a.actionRuns
}
