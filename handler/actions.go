package handler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
	"github.com/secgossip/secgossip/internal/action"
)

// Threat L14: an action has the agent's rights, so a run can name one that its handler's
// settings have, and say nothing else. See package action.

// sharedAction is an action of which one run at a time takes place, whichever handlers ask for it.
type sharedAction struct {
	action.Action
	slot chan struct{} // holds a token while the next run may begin

	mu   sync.Mutex
	next *actionRun // was asked for, and has not begun; nil: none
}

// actionRun is one run of a command, for all who asked before it began.
type actionRun struct {
	limit   time.Duration // the longest that one of them allows
	done    chan struct{} // closed when outcome is there
	outcome action.Outcome
}

// actionPause is the least time between two runs of a command. Events can come faster than a
// service starts: systemd refuses to start one more than five times in ten seconds.
const actionPause = 2 * time.Second

func newSharedAction(a action.Action) *sharedAction {
	c := &sharedAction{Action: a, slot: make(chan struct{}, 1)}
	c.slot <- struct{}{}
	return c
}

// awaitFreshOutcome returns the outcome of a run that begins after this moment: only that one sees what the
// handler has changed before. asker says in the log who asked.
func (c *sharedAction) awaitFreshOutcome(ctx context.Context, r *Runner, limit time.Duration, asker []any) action.Outcome {
	c.mu.Lock()
	run := c.next
	if run == nil {
		run = &actionRun{done: make(chan struct{})}
		c.next = run
		// The handler's run, which is one of r.workers, waits for this call.
		r.workers.Go(func() { c.run(r, run, asker) })
	}
	run.limit = max(run.limit, limit)
	c.mu.Unlock()
	select {
	case <-run.done:
		return run.outcome
	case <-ctx.Done():
		return action.Refused("nobody waited for its end")
	}
}

// run runs the command when it has its turn, also when nobody waits any more: what the
// handler has changed is there.
func (c *sharedAction) run(r *Runner, run *actionRun, asker []any) {
	defer close(run.done)
	select {
	case <-c.slot:
	case <-r.ctx.Done():
		run.outcome = action.Refused("not run: the agent is stopping")
		return
	}
	c.mu.Lock()
	c.next = nil
	limit := run.limit
	c.mu.Unlock()
	begin := time.Now()
	defer time.AfterFunc(actionPause, func() { c.slot <- struct{}{} })
	if err := checkPrograms(c.Line); err != nil {
		run.outcome = action.Refused("not run: " + err.Error())
	} else {
		var output []byte
		run.outcome, output = c.Run(r.ctx, limit, r.stopping)
		asker = append(asker, "stdout", forLog(string(output[max(0, len(output)-256):])))
	}
	level := slog.LevelInfo
	if run.outcome.ExitCode != 0 {
		level = slog.LevelWarn
	}
	if run.outcome.Problem != "" {
		asker = append(asker, "err", forLog(run.outcome.Problem))
	}
	attrs := append([]any{"action", c.Name, "exit", run.outcome.ExitCode, "duration", time.Since(begin)}, asker...)
	r.logger().Log(context.Background(), level, "action done", attrs...)
}

// actionsFor returns the actions that a handler may ask for. Handlers that may ask for the same
// one share it, and so does a handler whose settings have changed with what it was before.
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

// actionRequests is the part of a run that has actions run.
type actionRequests struct {
	socket       *action.Door
	firstFailure string   // the first action that did not end with 0; complete when the door is closed
	notes        []string // the reason for each of them; complete when the door is closed
}

// openActionSocket lets a run ask for the actions that its handler may ask for.
func (w *worker) openActionSocket(r *Runner, e *Event, run *sandbox.Run) (a *actionRequests, err error) {
	a = new(actionRequests)
	if len(w.actions) == 0 {
		return a, nil
	}
	a.socket, err = action.Open(w.config.SpillDir, func(ctx context.Context, name string) action.Outcome {
		outcome := action.Refused("its handler may not ask for it; fix: name it by actions in the handler's settings")
		outcome.Forbidden = true
		if c := w.actions[name]; c != nil {
			asker := []any{"handler", w.number.Load(), "program", w.spec.Program, "event", e.filterText()}
			if e.EventID != "" {
				asker = append(asker, "event_id", e.EventID)
			}
			outcome = c.awaitFreshOutcome(ctx, r, w.actionTimeout(r), asker)
		}
		a.noteOutcome(name, outcome)
		return outcome
	})
	if err == nil {
		run.Passed, run.PassedAs = a.socket.Handle(), action.Descriptor
	}
	return a, err
}

// actionTimeout is how long an action may take that this handler asks for: as long as a run of the handler,
// or of any handler without a time limit of its own. An action is work that the short run of a handler
// may leave behind.
func (w *worker) actionTimeout(r *Runner) time.Duration {
	return max(w.spec.Settings.Timeout, time.Duration(r.timeout.Load()))
}

// maxActionNotes is how many failures of actions the notes on a run name.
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

// close ends the requests of a run that is over, and adds the actions that failed to its result.
func (a *actionRequests) close(result *Result) {
	if a.socket != nil {
		a.socket.Close()
	}
	result.Notes = append(result.Notes, a.notes...)
	result.failedAction = a.firstFailure
}

// checkActions checks the actions that a handler may ask for. Their programs run with the agent's
// rights, so no handler may be able to write to them.
func (c Config) checkActions(s Spec) error {
	var problems []error
	for _, name := range slices.Sorted(maps.Keys(s.Settings.Actions)) {
		if err := checkPrograms(s.Settings.Actions[name]); err != nil {
			problems = append(problems, fmt.Errorf("action %q: %w", name, err))
		}
	}
	return errors.Join(append(problems, c.checkRewritable(s))...)
}

// checkRewritable refuses an action whose program any of the handlers may write to.
func (c Config) checkRewritable(s Spec) error {
	var problems []error
	for _, name := range slices.Sorted(maps.Keys(s.Settings.Actions)) {
		for _, program := range programsIn(s.Settings.Actions[name]) {
			for _, other := range c.Specs {
				i := slices.IndexFunc(other.Settings.Writable, func(path string) bool { return sandbox.Within(program, path) })
				if i >= 0 {
					problems = append(problems, fmt.Errorf("action %q: its program %q lies in the writable path %q: a handler could rewrite it",
						name, program, other.Settings.Writable[i]))
				}
			}
		}
	}
	return joinDistinct(problems...)
}

// checkPrograms checks the programs that a command line names by their paths as a handler's
// program is checked. What it names in other ways is for the operator to keep from others.
func checkPrograms(line string) error {
	programs, err := programsOf(line)
	if err != nil {
		return err
	}
	for _, p := range programs {
		if p.isFirst && !filepath.IsAbs(p.path) {
			return fmt.Errorf("%q is a relative path; fix: write an absolute path", p.path)
		}
		if _, err := os.Stat(p.path); p.isFirst && errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	for _, program := range programsIn(line) {
		if err := sandbox.Check(program, os.Geteuid()); err != nil {
			return err
		}
	}
	return nil
}

// programsIn returns the words of a command line that are paths of programs.
func programsIn(line string) (programs []string) {
	words := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(shellMetacharacters, r) })
	known, _ := programsOf(line) // checkPrograms reports the error
	for _, p := range known {
		words = append(words, p.path)
	}
	for _, word := range words {
		path, err := filepath.EvalSymlinks(word)
		if filepath.IsAbs(word) && err == nil && isFile(path, true) && !slices.Contains(programs, path) {
			programs = append(programs, path)
		}
	}
	return programs
}
