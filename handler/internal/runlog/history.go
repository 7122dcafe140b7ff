package runlog

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file keeps the history of each value: the last MaxRuns runs of each job for the value, and for the events of its
// name. They keep their texts, however old they are.

// MinTextLife is how long any run for an event stays in a history, unless a flood of events displaces its record.
const MinTextLife = 2 * time.Hour

// FoldRetry merges a failed attempt for a value with the previous run of its job, if that run has failed for the same
// text and client. Otherwise the retries would displace the whole history.
func (l *Log) FoldRetry(ref Ref) {
	l.changeRecord(ref, func(r *Record, job *Job) {
		var previous Run
		for _, run := range l.listHistoriesLocked()[jobName{r.Name, job.Key}] {
			if run.Event.ID != r.ID {
				previous = run
			}
		}
		isFailure := func(j Job) bool { return j.IsInHistory && !j.State.IsOpen() && j.State != outcome.Done }
		if isFailure(*job) && isFailure(previous.Job) && previous.Event.IsValue() &&
			previous.Event.Client == r.Client && bytes.Equal(previous.Event.Text, r.Text) {
			r.Replaces, job.Retries = previous.Event.ID, previous.Retries+1
		}
	})
}

// listHistoriesLocked returns the runs with Job.IsInHistory for each job and name, oldest first.
func (l *Log) listHistoriesLocked() map[jobName][]Run {
	histories := make(map[jobName][]Run)
	for _, e := range l.listLocked(Record.isInHistory) {
		for _, job := range e.Jobs {
			if name := (jobName{e.Name, job.Key}); job.IsInHistory {
				histories[name] = append(histories[name], Run{Job: job, Event: &e.Record})
			}
		}
	}
	for _, runs := range histories {
		slices.SortStableFunc(runs, func(a, b Run) int { return cmp.Compare(a.Begin, b.Begin) })
	}
	return histories
}

func (r Record) isInHistory() bool {
	return slices.ContainsFunc(r.Jobs, func(job Job) bool { return job.IsInHistory })
}

// trimHistoriesLocked removes the old runs from the histories, and the histories that no job needs. It returns the ids
// of the records that must stay.
func (l *Log) trimHistoriesLocked(hasHistory func(name string) bool) (inHistory map[string]bool) {
	inHistory = make(map[string]bool)
	for name, runs := range l.listHistoriesLocked() {
		firstKept := len(runs)
		if hasHistory(name.event) {
			firstKept -= MaxRuns
		}
		for i, run := range runs {
			if i >= firstKept {
				inHistory[run.Event.ID] = true
			} else if !run.State.IsOpen() && run.Event.IsEvent() && l.ageLocked(run.Job) >= MinTextLife {
				l.dropTextLocked(run.Ref())
			}
		}
	}
	return inHistory
}

// dropTextLocked removes a run for an event from its history. The file loses the text at its next rewrite.
func (l *Log) dropTextLocked(ref Ref) {
	e := l.records[ref.ID]
	r := e.clone()
	r.FindJob(ref.Key).IsInHistory = false
	if !r.isInHistory() {
		l.file.noteDroppedPayload(r.Text)
		if l.prunedAt.IsZero() && len(r.Text) > 0 {
			l.file.eraseAt = l.openedAt // restarts must not postpone the rewrite
		}
		r.Text = nil
	}
	l.amendLocked(e, r)
}
