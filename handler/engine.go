package handler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/handler/action"
	"github.com/secgossip/secgossip/handler/internal/runlog"
	"github.com/secgossip/secgossip/handler/internal/sandbox"
)

// Engine runs jobs for events, queries and values, and records each run. It is safe for concurrent use. The caller must
// call Close.
type Engine struct {
	config     Config // as passed to New
	checks     *hostChecks
	table      *runlog.Log
	resumeOnce sync.Once
	warnings   warningCache
	queries    *queryRuns
	spill      *spill
	ctx        context.Context // ends when Close is called
	stop       context.CancelFunc
	workers    sync.WaitGroup
	followers  sync.WaitGroup // see followAction; Finish does not wait, because the next agent can follow too
	inProgress atomic.Int64   // number of events that workers have taken and not finished

	runs, failures, dropCount atomic.Uint64 // see Totals

	startCtx     context.Context // ends when no new run may begin
	stopStarting context.CancelFunc
	stopCh       chan struct{} // closed by Stopping
	stoppingOnce sync.Once
	hasSystemd   bool // actions run as services

	selfTestSlot chan struct{} // holds a token while no background self-test runs
	order        *runOrder
	lastSequence atomic.Uint64 // sequence number of the latest queued event
	timeout      atomic.Int64  // common handler timeout, in nanoseconds
	reloadMu     sync.Mutex    // held while jobs change

	reloadCount atomic.Uint64 // number of reloads, also of those that have changed nothing
	values      valueSchedule

	mu             sync.RWMutex
	jobs           []*worker // by number; guarded by mu
	specs          []Spec    // specs of the jobs, by number; guarded by mu
	retiredWorkers []*worker // replaced or removed workers that may still run; guarded by mu
}

// Stats holds the state and the counters of one job.
type Stats struct {
	Number   int
	Spec     Spec
	Running  int    // active runs
	Waiting  int    // events in the queue
	Runs     uint64 // finished runs, including failures
	Failures uint64 // runs that did not start, were killed or exited with an error
	Dropped  uint64 // events lost because the queue was full

	Last      time.Time // start of the latest run, or zero
	Degraded  string    // why the job is degraded; empty if it is healthy
	Cause     string    // Degraded without the fix
	CannotRun bool      // the job is degraded, and its events stay queued

	// WaitsFor lists the numbers of the jobs that must finish earlier events first, because they may
	// write to the same files.
	WaitsFor []int

	Layers []Layer // sandbox layers found by the self-test; read-only
}

// Title returns the name of the job, or its spec if it has no name.
func (s Stats) Title() string { return s.Spec.title() }

// New checks all jobs and settings, reads the table, starts the goroutines and returns the Engine. Only settings that
// are invalid on every host cause an error. A job that cannot run yet, for example because its program is missing,
// becomes degraded. The Engine queues its events, and retries until the job runs.
//
// New runs no job, but it runs a self-test of each sandbox. In the self-test, the agent's own program tries the
// operations that each layer must prevent. Without handlers, New also succeeds on systems that have no sandbox.
func New(config Config) (*Engine, error) {
	en, err := newEngine(config)
	if err != nil {
		return nil, err
	}
	en.table = runlog.Open(config.Table, en.logger())
	if _, err := en.replaceJobs(config.Specs, config.Settings, true); err != nil {
		en.stop()
		return nil, err
	}
	en.loadValues()
	en.table.LoadFailures()
	en.workers.Go(en.scheduleValues)
	for _, w := range en.jobs {
		if w.confine != nil {
			w.confine.Sweep()
			break
		}
	}
	return en, nil
}

// CheckConfig checks and tests the jobs as Reload would. The error joins all problems, each with its fix. The warnings
// are about signers. CheckConfig ignores config.Table, and changes no file.
func CheckConfig(config Config) (warnings []error, _ error) {
	en, err := newEngine(config)
	if err != nil {
		return nil, err
	}
	defer en.stop()
	_, candidates, err := en.prepareJobs(config.Specs, config.Settings, false)
	workers := mapSlice(candidates, func(c *candidate) *worker { return c.worker })
	for _, w := range workers {
		for _, found := range w.listSignerWarnings(workers) {
			warnings = append(warnings, found)
		}
	}
	return warnings, err
}

// newEngine returns an Engine without jobs and without a table.
func newEngine(config Config) (*Engine, error) {
	if err := sandbox.CheckMain(); err != nil {
		return nil, err
	}
	sandbox.EnterCgroup() // also without handlers, because a reload may add one
	en := &Engine{
		config: config, queries: newQueryRuns(config), spill: &spill{folder: config.Table.Folder},
		stopCh: make(chan struct{}), hasSystemd: action.IsRootSystemdService(),
		selfTestSlot: make(chan struct{}, 1), order: newRunOrder(), checks: newHostChecks(),
	}
	en.selfTestSlot <- struct{}{}
	en.values.wake = make(chan struct{}, 1)
	en.ctx, en.stop = context.WithCancel(context.Background())
	en.startCtx, en.stopStarting = context.WithCancel(en.ctx)
	return en, nil
}

func (en *Engine) logger() *slog.Logger {
	return cmp.Or(en.config.Logger, slog.New(slog.DiscardHandler))
}

// Matching returns the number of jobs that match e.
func (en *Engine) Matching(e Event) int {
	en.mu.RLock()
	defer en.mu.RUnlock()
	return len(en.matchingLocked(e))
}

func (en *Engine) matchingLocked(e Event) (matching []*worker) {
	for _, w := range en.jobs {
		if w.spec.Matches(e) {
			matching = append(matching, w)
		}
	}
	return matching
}

// Stopping notifies the Engine that the agent is shutting down. If a signal ends a run from now on, or did so
// a moment ago, the run counts as cut short. The reason is that service managers also send their stop signal
// to jobs.
func (en *Engine) Stopping() { en.stoppingOnce.Do(func() { close(en.stopCh) }) }

// maxStopSignalDelay is how long to wait for the agent's own stop signal after a signal has ended a run. A service
// manager signals both processes, and the job may react first.
const maxStopSignalDelay = 200 * time.Millisecond

// isStoppingSoon reports whether Stopping was called, or is called within maxStopSignalDelay.
func (en *Engine) isStoppingSoon() bool {
	select {
	case <-en.stopCh:
		return true
	case <-time.After(maxStopSignalDelay):
		return false
	}
}

// Finish prevents new runs and waits for the active runs. It returns false if ctx ends first.
func (en *Engine) Finish(ctx context.Context) bool {
	en.stopStarting()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		en.reloadMu.Lock() // wait for a Reload in progress, which may still add workers
		defer en.reloadMu.Unlock()
		en.workers.Wait()
	}()
	select {
	case <-ended:
		return true
	case <-ctx.Done():
		return false
	}
}

// Close kills the active runs, waits for all goroutines and closes the table. It returns the error of ctx if
// ctx ends first. Close may be called more than once.
func (en *Engine) Close(ctx context.Context) error {
	en.Stopping()
	en.stop()
	en.followers.Wait()
	if !en.Finish(ctx) {
		return errors.Join(fmt.Errorf("waiting for jobs to finish: %w", ctx.Err()), en.table.Close())
	}
	return en.table.Close()
}

// Stats returns the state of each job, indexed by job number.
func (en *Engine) Stats() []Stats {
	en.mu.RLock()
	defer en.mu.RUnlock()
	return mapSlice(en.jobs, (*worker).stats)
}
