package handler

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/secgossip/secgossip/handler/internal/runlog"
	"github.com/secgossip/secgossip/handler/internal/warning"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file derives the problems of the jobs from the table. Package warning words them.

// warningPause is how long the warnings about an unchanged table stay valid. A warning may end that much later.
const warningPause = time.Minute

// warningCache holds the latest warnings about runs, so that undone events cost an idle agent nothing.
type warningCache struct {
	mu        sync.Mutex
	inputs    warningInputs
	derivedAt time.Time
	problems  []problem.Problem
}

// warningInputs holds all that the warnings about runs depend on, apart from the time.
type warningInputs struct {
	changeCount, reloadCount uint64
	jobs                     []warning.Job
	values                   []uint64 // the numbers of the current values
}

// Problems returns the problems of all jobs. unfitValues names the current values that a hint must not offer as a
// rollback.
func (en *Engine) Problems(unfitValues []string) (all []problem.Problem) {
	en.mu.RLock()
	defer en.mu.RUnlock()
	inputs := warningInputs{changeCount: en.table.ChangeCount(), reloadCount: en.reloadCount.Load()}
	for _, value := range en.values.listCurrentValues() {
		inputs.values = append(inputs.values, value.LTime)
	}
	var queues []warning.Queue
	for _, w := range en.jobs {
		degradation := w.updateHealth() // a cause may have ended without a run
		job := w.describeForWarnings(unfitValues)
		job.IsDegraded = degradation != nil
		if job.IsDegraded {
			all = append(all, job.NameJob(degradation))
		}
		for _, found := range w.listSignerWarnings(en.jobs) {
			all = append(all, job.NameJob(found))
		}
		inputs.jobs = append(inputs.jobs, job)
		queues = append(queues, warning.Queue{Job: job, Length: w.countWaiting(), Since: w.findOldestWait()})
	}
	cache := &en.warnings
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if time.Since(cache.derivedAt) >= warningPause || !reflect.DeepEqual(inputs, cache.inputs) {
		cache.inputs, cache.derivedAt = inputs, time.Now()
		cache.problems = en.deriveWarningsLocked(inputs.jobs)
	}
	return slices.Concat(all, cache.problems, warning.OfQueues(queues, time.Now()))
}

func (w *worker) describeForWarnings(unfitValues []string) warning.Job {
	job := warning.Job{
		Label: w.spec.Label(), IsAction: w.spec.isAction(), User: w.spec.EffectiveUser(),
		Choices: strings.Fields(w.spec.argumentRule().Choices), Values: make(map[string]bool),
	}
	for _, value := range w.engine.values.listCurrentValues() {
		if w.spec.Matches(value) {
			job.Values[value.Name] = !slices.Contains(unfitValues, value.Name)
		}
	}
	return job
}

// deriveWarningsLocked returns the problems that follow from the runs. jobs describes each worker.
func (en *Engine) deriveWarningsLocked(jobs []warning.Job) (all []problem.Problem) {
	runs := en.table.List(func(run runlog.Run) bool {
		return run.IsWarning || (run.Event.IsLate && run.IsLatest && run.HasRun())
	})
	slices.SortStableFunc(runs, func(a, b runlog.Run) int { return cmp.Compare(a.Time(), b.Time()) })
	byOwner, findOwner := make(map[*worker][]runlog.Run), en.newOwnerSearchLocked()
	var late []runlog.Run
	warnings := runs[:0] // there may be thousands
	for _, run := range runs {
		if run.IsLatest && en.isOutOfOrderLocked(run) && !en.hasLaterValueLocked(run) {
			late = append(late, run)
		}
		// Without a job, the work is no longer wanted, unless the event was still queued.
		if owner := findOwner(run); run.IsWarning && (owner != nil || run.State == outcome.Removed) {
			byOwner[owner] = append(byOwner[owner], run)
			warnings = append(warnings, run)
		}
	}
	for number, w := range en.jobs {
		all = append(all, jobs[number].OfRuns(byOwner[w])...)
	}
	return slices.Concat(all, warning.OfDropped(warnings), warning.OfLateRuns(late, time.Now()))
}

// newOwnerSearchLocked returns a function that finds the job which answers for the undone work of a run, or nil. That
// is the job's successor, or else the first job for its event.
func (en *Engine) newOwnerSearchLocked() func(runlog.Run) *worker {
	owners := make(map[[3]string]*worker)
	return func(run runlog.Run) *worker {
		key := [3]string{run.Event.KindName(), run.Event.Name, run.Key}
		if _, isKnown := owners[key]; isKnown {
			return owners[key]
		}
		owners[key] = en.findSuccessorLocked(run)
		if matching := en.matchingLocked(eventOf(run)); owners[key] == nil && len(matching) > 0 {
			owners[key] = matching[0]
		}
		return owners[key]
	}
}

// isOutOfOrderLocked reports whether the event of a run was late, and its order matters. Addresses and paths have no
// order, and no outdated version runs.
func (en *Engine) isOutOfOrderLocked(run runlog.Run) bool {
	if !run.Event.IsLate {
		return false
	}
	matching := en.matchingLocked(eventOf(run))
	return len(matching) == 0 || slices.ContainsFunc(matching, func(w *worker) bool {
		return !w.spec.argumentRule().Type.IsForBursts() && !w.spec.takesVersion()
	})
}

// hasLaterValueLocked reports whether a job follows a value that is later than the event of a run.
func (en *Engine) hasLaterValueLocked(run runlog.Run) bool {
	return slices.ContainsFunc(en.values.listCurrentValues(), func(value Event) bool {
		return value.Name == run.Event.Name && value.LTime > run.Event.LTime && len(en.matchingLocked(value)) > 0
	})
}
