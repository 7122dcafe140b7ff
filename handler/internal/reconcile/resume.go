package reconcile

import (
	"time"
)

// maxPauseAfterStart limits the remaining backoff after a restart, because the operator may have repaired the host.
const maxPauseAfterStart = 5 * time.Minute

// InterruptedReason is the failure of a run that was active when the agent ended.
const InterruptedReason = "interrupted: the agent or its host stopped"

// Retry holds the failed attempts for a value, so that the pauses keep growing across restarts.
type Retry struct {
	Value
	Failures int
	Failure  string
	NextRun  time.Time
}

// Restore adds the records of an earlier run of the agent.
func (t *Tracker) Restore(records []Record, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, record := range records {
		p, retry := t.progressLocked(record.Name), record.Retry
		p.CurrentValue, p.failures, p.Failure = retry.Value, retry.Failures, retry.Failure
		p.Record, p.Retry = record, Retry{}
		// Limit the pause, because the wall clock may have changed. Adding to now also restores a monotonic reading.
		if !retry.NextRun.IsZero() {
			p.NextRun = now.Add(min(retry.NextRun.Sub(now), p.longestPause(), maxPauseAfterStart))
		}
	}
}

// NoteEnd records that the progress includes a run. After a restart, the caller must apply the runs that have ended
// later than Record.LatestEnd. NoteEnd reports whether that rule finds this run, which fails if the clock was set back.
func (t *Tracker) NoteEnd(name string, end time.Time) (isLatest bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.progressLocked(name)
	isLatest = end.UnixMilli() > p.LatestEnd
	p.LatestEnd = max(p.LatestEnd, end.UnixMilli())
	return isLatest
}

// ResumeRun marks the job as busy, because its run for v has outlived the previous agent.
func (t *Tracker) ResumeRun(v Value) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.progressLocked(v.Name)
	p.selectValue(v)
	p.IsBusy = true
}

// EndInterruptedRun is like EndRun, for a run that the end of the agent or its host has interrupted.
func (t *Tracker) EndInterruptedRun(v Value, text []byte, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.progressLocked(v.Name)
	p.IsBusy = false
	if p.HasCompleted(v) {
		return
	}
	p.selectValue(v)
	p.FailedRun = &FailedRun{Text: copyText(text), Reason: InterruptedReason}
	p.noteFailure(InterruptedReason, now)
	if p.NextRun.Sub(now) > maxPauseAfterStart {
		p.NextRun = now.Add(maxPauseAfterStart)
	}
	if p.failures == 1 {
		p.Failure = "" // hide a first interruption, so that clients keep waiting for the retry
	}
}
