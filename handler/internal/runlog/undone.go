package runlog

import (
	"cmp"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file decides which jobs have left their work undone, and how long each causes a warning.

const (
	// undoneLife is how long an undone job causes a warning, and stays in the history. It covers a weekend.
	undoneLife = 3 * 24 * time.Hour

	// latestFailureLife replaces undoneLife if a job's latest run has failed, so that a monthly job never looks
	// healthy.
	latestFailureLife = 35 * 24 * time.Hour

	// passedWarningLife replaces undoneLife once the job has succeeded for another payload. An hourly check still sees
	// the failure.
	passedWarningLife = time.Hour

	// refusalLife is how long a refused or skipped event causes a warning, and how long a value keeps its failed run.
	refusalLife = 24 * time.Hour

	// overflowLife is how long a member event that a full queue has dropped causes a warning.
	overflowLife = time.Hour

	// maxUndone limits the undone events that stay beyond MaxEnded.
	maxUndone = 4 * MaxEnded
)

// hasFailed reports whether a run has ended by itself, and may not have done all of its work.
func (j Job) hasFailed() bool {
	return j.HasWarning || j.State == outcome.Failed || j.State == outcome.Interrupted || j.State == outcome.Unchecked
}

// isUndone reports whether a job of r has not done its work, or may not have, and no later run has settled that. An
// event that a client has stopped or replaced is not undone.
func (r Record) isUndone(job Job) bool {
	switch {
	case job.IsSettled:
		return false
	case r.IsQuery: // the caller receives each other failure
		return job.HasWarning
	case r.IsValue(): // the value is queued again if it was dropped
		return job.hasFailed()
	case !r.IsEvent():
		return job.hasFailed() || job.Refusal == outcome.RefusedQueue
	case r.Input == nil:
		return false
	case job.Refusal == outcome.RefusedPayload: // the payload may be meant for another job
		return !slices.ContainsFunc(r.Jobs, func(other Job) bool { return other.Refusal != outcome.RefusedPayload })
	}
	return job.hasFailed() || job.Refusal == outcome.RefusedHosts || job.Refusal == outcome.RefusedQueue ||
		job.State == outcome.Expired || job.State == outcome.Stalled || job.State == outcome.Removed
}

func (r Record) hasUndoneJob() bool { return slices.ContainsFunc(r.Jobs, r.isUndone) }

// isWarningLocked implements Run.IsWarning.
func (l *Log) isWarningLocked(r Record, job Job) bool {
	switch {
	case job.IsDismissed:
		return false
	case r.isUndone(job):
		return l.ageLocked(job) < l.findWarningLifeLocked(r, job)
	case job.Refusal == outcome.RefusedSigner && !r.IsValue():
		return l.ageLocked(job) < refusalLife && l.latest.startsByJob[job.Key] < job.End
	}
	return job.IsSkipped && l.ageLocked(job) < refusalLife
}

// findWarningLifeLocked returns how long after its end an undone job causes a warning.
func (l *Log) findWarningLifeLocked(r Record, job Job) time.Duration {
	hasOwnTarget := job.Argument != "" && !job.IsRelease // a choice or an address
	switch {
	case r.IsValue(), job.Refusal == outcome.RefusedPayload, job.Refusal == outcome.RefusedHosts:
		return refusalLife
	case !job.HasRun() && !r.IsEvent():
		return overflowLife
	case !job.HasRun():
		return undoneLife
	case job.State == outcome.Failed && l.isLatestRunLocked(r, job):
		return latestFailureLife
	case r.IsEvent() && !hasOwnTarget && l.undone.successes[jobName{r.Name, job.Key}] > job.End:
		return passedWarningLife
	}
	return undoneLife
}

// ageLocked returns the time since the end of a job. A clock that was ahead must not prolong a warning.
func (l *Log) ageLocked(job Job) time.Duration {
	if age := time.Since(time.UnixMilli(job.End)); age >= 0 {
		return age
	}
	return time.Since(l.openedAt)
}

// Settle records that a later value or release has replaced the work of a job.
func (l *Log) Settle(ref Ref) { l.changeJob(ref, func(job *Job) { job.IsSettled = true }) }

// Dismiss ends the warning about an undone job. The job stays undone.
func (l *Log) Dismiss(ref Ref) { l.changeJob(ref, func(job *Job) { job.IsDismissed = true }) }

// pruneUndoneLocked settles the undone jobs that are too old, or too many.
func (l *Log) pruneUndoneLocked() {
	all := l.listLocked(Record.hasUndoneJob)
	slices.SortStableFunc(all, func(a, b *entry) int { return cmp.Compare(a.LTime, b.LTime) })
	for i, e := range all {
		isOver := func(job Job) bool {
			isListed := e.IsEvent() && l.ageLocked(job) < undoneLife
			return i < len(all)-maxUndone || (!isListed && !l.isWarningLocked(e.Record, job))
		}
		l.settleJobsLocked(e, isOver)
	}
}

// settleJobsLocked settles the selected undone jobs of a record, and reports whether it found any.
func (l *Log) settleJobsLocked(e *entry, isSelected func(Job) bool) (isChanged bool) {
	r := e.clone()
	for i, job := range r.Jobs {
		if e.isUndone(job) && isSelected(job) {
			r.Jobs[i].IsSettled = true
			isChanged = true
		}
	}
	if isChanged {
		l.storeLocked(r)
	}
	return isChanged
}
