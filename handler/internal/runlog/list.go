package runlog

import (
	"cmp"
	"slices"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file reads the table.

// Run is a row of the table: one job for one record. The job need not have started.
type Run struct {
	Job
	Event *Record

	IsUndone  bool // the job has not done its work, and no later run has settled that
	IsWarning bool // `status` must report the run, because it is undone, skipped, or refused by the signers
	IsLatest  bool // no run has ended since for another event of this name
	IsUnsaved bool // an error has kept the latest state from the disk
}

// Ref returns the reference to the job.
func (r Run) Ref() Ref { return Ref{ID: r.Event.ID, Key: r.Key} }

// Time returns the start of the run, or else the time of its event, in Unix milliseconds.
func (r Run) Time() int64 { return cmp.Or(r.Begin, int64(r.Event.LTime), r.End) }

// AfterRestart returns the run with the state that a restart could not disprove. An unsaved result of a program stays
// true, and so does a refusal that the job would repeat. Any other job may still get its event.
func (r Run) AfterRestart() Run {
	isRefusedAgain := r.State == outcome.Expired || (r.Refusal != "" && r.Refusal != outcome.RefusedQueue)
	if r.IsUnsaved && r.Event.IsEvent() && !r.State.IsOpen() && !r.HasRun() && !isRefusedAgain {
		r.State, r.Refusal = outcome.Unknown, ""
		r.Reason = "the host cannot store its records, so the job may start after a restart"
	}
	return r
}

func (l *Log) describeLocked(e *entry, job Job) Run {
	return Run{
		Job: job, Event: &e.Record, IsUndone: e.isUndone(job), IsWarning: l.isWarningLocked(e.Record, job),
		IsLatest:  l.latest.runsByName[e.Name].id == e.ID,
		IsUnsaved: l.file.isUnusable || (l.file.hasWriteError && l.file.changedIDs[e.ID]),
	}
}

// List returns the runs that isWanted accepts, in the order of their latest changes. isWanted must not call the Log.
func (l *Log) List(isWanted func(Run) bool) (all []Run) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var selected []*entry
	for _, e := range l.records {
		if slices.ContainsFunc(e.Jobs, func(job Job) bool { return isWanted(l.describeLocked(e, job)) }) {
			selected = append(selected, e)
		}
	}
	slices.SortFunc(selected, func(a, b *entry) int { return cmp.Compare(a.changeNumber, b.changeNumber) })
	all = slices.Grow(all, len(selected))
	for _, e := range selected {
		for _, job := range e.Jobs {
			if run := l.describeLocked(e, job); isWanted(run) {
				all = append(all, run)
			}
		}
	}
	return all
}

// ChangeCount returns a number that grows with each change of a record.
func (l *Log) ChangeCount() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changeCount
}

// FindRun returns a run, and reports whether the table has it.
func (l *Log) FindRun(ref Ref) (Run, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.findRunLocked(ref)
}

func (l *Log) findRunLocked(ref Ref) (Run, bool) {
	e := l.records[ref.ID]
	if e == nil || e.FindJob(ref.Key) == nil {
		return Run{}, false
	}
	return l.describeLocked(e, *e.FindJob(ref.Key)), true
}

// Lookup returns the record of a user event with its runs, or nil if the host has no record. A record without jobs
// stands for a whole batch, so the event itself may still be on its way to the runner.
func (l *Log) Lookup(id string) (record *Record, runs []Run) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := cmp.Or(l.records[id], l.records[outcome.BatchOf(id)])
	if first == nil {
		return nil, nil
	}
	all := []*entry{first}
	for _, ownID := range l.copiedIDs[id] { // one client's success must not hide another client's failure
		all = append(all, l.records[ownID])
	}
	for _, e := range all {
		for _, job := range e.Jobs {
			runs = append(runs, l.describeLocked(e, job))
		}
	}
	if !l.isLoaded && !slices.ContainsFunc(all, func(e *entry) bool { return e.IsOpen() }) {
		return nil, nil
	}
	return &first.Record, runs
}

// maxListedUndone leaves room for other runs in a report.
const maxListedUndone = outcome.MaxListedRuns / 2

// KeepRecent sorts runs newest first, and limits them for a report. For each job, it keeps the active runs, and the
// last MaxRuns of each other kind: finished, queued and never started. It also keeps the latest undone runs.
// omittedCount is the number of queued and undone runs that it has removed.
func KeepRecent(runs []Run) (kept []Run, omittedCount int) {
	slices.Reverse(runs)
	slices.SortStableFunc(runs, func(a, b Run) int { return cmp.Compare(b.Time(), a.Time()) })
	type group struct {
		job               string
		isWaiting, hasRun bool
	}
	counts, undoneCount := make(map[group]int), 0
	for _, run := range runs {
		switch g := (group{run.Key, run.State.IsWaiting(), run.HasRun()}); {
		case run.State == outcome.Begun:
		case run.IsUndone && undoneCount < maxListedUndone:
			undoneCount++
			counts[g]++
		case counts[g] < MaxRuns:
			counts[g]++
		case g.isWaiting || run.IsUndone:
			omittedCount++
			continue
		default:
			continue
		}
		kept = append(kept, run)
	}
	return kept, omittedCount
}
