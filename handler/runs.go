package handler

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/handler/internal/runlog"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file lists the runs in the table, with the facts that the current settings add.

// Run is the state of one job for one event, query or value. Its Event is the record, and its Output may be nil.
type Run struct {
	runlog.Run

	JobName string // the name, or else the filters and the program without a command line; empty if it is not known
	Number  int    // index in Config.Specs, or RemovedJob

	IsAction     bool
	TakesVersion bool
	ShowsOutput  bool // see Settings.ShowOutput
	IsOutOfOrder bool // a later event of this name had already started, and the order matters

	// Only a stop and a dismissal set these fields.
	StopRefusal string // why the client may not stop this run, or dismiss its warning
	IsStopping  bool   // the stop waits for the end of this run
}

// RunList holds the result of a search, a stop or a dismissal, the most important run first.
type RunList struct {
	Jobs         []Spec // the current jobs that the name selects
	Runs         []Run
	OmittedCount int // additional queued, stopped or undone runs that Runs has no room for
}

// RunFilter selects runs.
type RunFilter struct {
	outcome.JobSelector

	// HasOutput selects the active runs and the runs that have kept their output, of any kind, oldest first. Otherwise
	// the filter selects the recent runs for events and values, newest first; see runlog.KeepRecent.
	HasOutput bool

	// IsLatest keeps only the first run and the first undone run of each job.
	IsLatest bool
}

// Runs returns the selected runs.
func (en *Engine) Runs(filter RunFilter) (list RunList) {
	table := en.resumeTable()
	en.mu.RLock()
	defer en.mu.RUnlock()
	isSelected := en.newSelectionLocked(filter.JobSelector)
	var runs []runlog.Run
	if filter.HasOutput {
		runs = slices.DeleteFunc(table.ListWithOutput(), func(run runlog.Run) bool { return !isSelected(run) })
	} else {
		runs, list.OmittedCount = runlog.KeepRecent(table.List(func(run runlog.Run) bool {
			return isListed(run) && isSelected(run)
		}))
		list.Jobs = en.listSelectedJobsLocked(filter.Name)
		list.Jobs = slices.DeleteFunc(list.Jobs, func(s Spec) bool { return !s.handlesEventsOrValues() })
	}
	hasRun, hasUndone := make(map[string]bool), make(map[string]bool)
	for _, row := range runs {
		run := en.describeRunLocked(row)
		if !filter.IsLatest || !hasRun[run.JobName] || (run.IsUndone && !hasUndone[run.JobName]) {
			list.Runs = append(list.Runs, run)
		}
		hasRun[run.JobName], hasUndone[run.JobName] = true, hasUndone[run.JobName] || run.IsUndone
	}
	if filter.IsLatest {
		list.OmittedCount = 0
	}
	return list
}

// isListed reports whether a run belongs in the list of a job. A value that was dropped from a queue is queued again
// or is outdated, so it counts only if the job has refused it.
func isListed(run runlog.Run) bool {
	if run.Event.IsValue() {
		return run.HasRun() || run.State.IsOpen() || run.Output != nil
	}
	return run.Event.IsEvent() && run.Event.Name != "" // a converted record may have no name
}

// EventRecord holds the state of a user event on this host.
type EventRecord struct {
	Name    string           // empty if the event selects other hosts
	Targets *outcome.Targets // nil if they are not known
	Runs    []Run            // empty if the event had no job
}

// FindEvent returns the record of a user event, or nil. If mustSync is true, it first stores a final result on disk.
func (en *Engine) FindEvent(id string, mustSync bool) *EventRecord {
	table := en.resumeTable()
	record, runs := table.Lookup(id)
	if record == nil {
		return nil
	}
	isOpen := slices.ContainsFunc(runs, func(run runlog.Run) bool { return run.State.IsOpen() })
	isUnsaved := mustSync && !isOpen && len(runs) > 0 && table.Sync() != nil
	found := &EventRecord{Name: record.Name, Targets: record.Targets}
	en.mu.RLock()
	defer en.mu.RUnlock()
	for _, run := range runs {
		run.IsUnsaved = isUnsaved
		found.Runs = append(found.Runs, en.describeRunLocked(run))
	}
	return found
}

func (en *Engine) describeRunLocked(row runlog.Run) Run {
	run := Run{Run: row.AfterRestart(), JobName: row.Name(), Number: RemovedJob}
	run.IsOutOfOrder = en.isOutOfOrderLocked(row)
	run.IsUndone = row.IsUndone && !row.Event.IsValue() // the job retries a value by itself
	run.IsAction = strings.HasPrefix(row.Key, actionPrefix)
	w := en.findSuccessorLocked(row)
	if w == nil || row.Key == "" {
		return run
	}
	run.JobName, run.Number = cmp.Or(run.JobName, w.spec.Label()), int(w.number.Load())
	if w.key() == row.Key { // the settings of another job must not reveal this run
		run.IsAction = w.spec.isAction()
		run.TakesVersion = w.spec.takesVersion()
		run.ShowsOutput = w.spec.Settings.ShowOutput
	}
	if run.Output != nil && run.Output.Program == "" { // the file of failures has no command lines
		output := *run.Output
		output.Program, output.Text = w.spec.Program, []byte(row.Argument)
		run.Output = &output
	}
	return run
}

// newSelectionLocked returns a function that reports whether a selector includes a run. It does not call the table.
func (en *Engine) newSelectionLocked(s outcome.JobSelector) func(runlog.Run) bool {
	findOwner := en.newOwnerSearchLocked()
	return func(run runlog.Run) bool {
		switch {
		case s.EventID != "" && s.EventID != run.Event.EventID():
			return false
		case s.Name == outcome.AllJobs, s.Name == run.Event.Name, isJobNamed(run.Name(), s.Name):
			return true
		case run.IsWarning, run.Name() == "" && strings.Contains(s.Name, "="):
			// A warning shows the name of a renamed job's successor, and the record lacks the label of an unnamed job.
			owner := findOwner(run)
			return owner != nil && owner.spec.hasName(s.Name) && (run.IsWarning || owner == en.findSuccessorLocked(run))
		}
		return false
	}
}

// listSelectedJobsLocked returns the current jobs that a name selects.
func (en *Engine) listSelectedJobsLocked(name string) []Spec {
	return slices.DeleteFunc(slices.Clone(en.specs), func(s Spec) bool {
		return name != outcome.AllJobs && !s.isSelectedByName(name)
	})
}

// isJobNamed reports whether name refers to a job, with or without a prefix such as "actions/".
func isJobNamed(job, name string) bool {
	return job != "" && (job == name || (path.Base(job) == name && !strings.Contains(job, "=")))
}

// hasName reports whether name is the name or the label of s.
func (s Spec) hasName(name string) bool { return isJobNamed(s.Label(), name) }

// isSelectedByName reports whether s has the name, or handles the events or the values of that name.
func (s Spec) isSelectedByName(name string) bool {
	return s.hasName(name) || s.Matches(Event{Kind: KindUser, Name: name}) ||
		s.Matches(Event{Kind: KindValue, Name: name})
}

// handlesEventsOrValues reports whether a filter of s matches user events or values.
func (s Spec) handlesEventsOrValues() bool {
	return slices.ContainsFunc(s.Filters, func(f Filter) bool {
		return f.Kind == kindAny || f.Kind == KindUser || f.Kind == KindValue
	})
}
