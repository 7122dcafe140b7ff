package runlog

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file changes the state of one job.

// ErrEnded is returned if a job no longer waits for its start, for example because a client has stopped it.
var ErrEnded = errors.New("the job has already begun or ended")

// maxReason limits Job.Reason, in bytes.
const maxReason = 160

// Start describes the start of a job's attempt.
type Start struct {
	IsIdempotent bool
	IsInHistory  bool
	Text         []byte  // see Record.Text
	Output       *Output // of the active run; its Begin becomes Job.Begin
}

// Begin records the start of a job. If it returns nil, the program may start. The start for an event or a query is then
// on disk. A value also starts if that fails, because a rollback must work on a full disk.
func (l *Log) Begin(ref Ref, start Start) error {
	run, _ := l.FindRun(ref)
	if !run.State.IsWaiting() {
		return ErrEnded
	}
	mustStore := run.Event.Kind == ""
	if mustStore {
		if err := l.checkRoom(ref); err != nil {
			return err
		}
	}
	if !l.markBegun(ref, start) {
		return ErrEnded
	}
	if !mustStore && !run.Event.IsValue() {
		return nil
	}
	if err := l.Sync(); err != nil && mustStore {
		l.UndoBegin(ref)
		return fmt.Errorf("cannot record the start: %w", err)
	}
	return nil
}

// markBegun begins a job, and reports whether it was still waiting.
func (l *Log) markBegun(ref Ref, start Start) (wasWaiting bool) {
	l.changeRecord(ref, func(r *Record, job *Job) {
		if wasWaiting = job.State.IsWaiting(); !wasWaiting {
			return
		}
		job.CanRepeat = start.IsIdempotent && job.State == outcome.Queued && r.IsEvent()
		job.waitedAs = job.State
		job.State = outcome.Begun
		job.Begin = start.Output.Begin.UnixMilli()
		job.IsInHistory = start.IsInHistory
		if start.IsInHistory {
			r.Text = start.Text
		}
		job.Output = start.Output
		l.noteOutputLocked(ref)
	})
	return wasWaiting
}

// checkRoom returns an error if the file has not been read, or if there is no room for the start of a job.
func (l *Log) checkRoom(ref Ref) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.records) > maxRecords {
		return fmt.Errorf("more than %d events have run here and not yet expired", maxRecords)
	}
	if err := l.loadLocked(); err != nil {
		return err
	}
	return l.file.takeRation(ref.Key)
}

// UndoBegin lets a job wait again, because its program has not started.
func (l *Log) UndoBegin(ref Ref) {
	l.changeJob(ref, func(job *Job) {
		if job.State != outcome.Begun {
			return
		}
		job.State = job.waitedAs
		job.CanRepeat = false
		job.isLaunched = false
		if job.State == outcome.Queued {
			job.Begin = 0
			job.IsInHistory = false
		}
		if job.Output != nil && job.Output.IsActive {
			job.Output = nil
		}
	})
}

// HasEnded reports whether a job is in a final state.
func (l *Log) HasEnded(ref Ref) bool {
	run, _ := l.FindRun(ref)
	return !run.State.IsOpen()
}

// Launch records that the kernel has executed the program of a job. Unless the job can be repeated, it no longer needs
// its event.
func (l *Log) Launch(ref Ref) { l.changeJob(ref, func(job *Job) { job.isLaunched = true }) }

// Result is the end of a job's attempt.
type Result struct {
	State      outcome.State // Done, Failed, Stopped, Interrupted or Unchecked
	Reason     string
	HasNotes   bool
	HasWarning bool
	IsTimedOut bool
	IsSettled  bool // a failure leaves no work undone
	End        time.Time
}

// End records the result of a job, unless the job has already ended.
func (l *Log) End(ref Ref, result Result) {
	l.changeJob(ref, func(job *Job) {
		if job.State.IsOpen() {
			job.end(result.State)
			job.End = result.End.UnixMilli()
			job.Reason = shortenReason(result.Reason)
			job.HasNotes = result.HasNotes
			job.HasWarning = result.HasWarning
			job.IsTimedOut = result.IsTimedOut
			job.IsSettled = job.IsSettled || result.IsSettled
		}
	})
}

// EndWaiting records that a waiting job will never start.
func (l *Log) EndWaiting(ref Ref, state outcome.State, refusal outcome.Refusal, reason string) {
	l.changeJob(ref, func(job *Job) {
		if job.State.IsWaiting() {
			job.deny(state)
			job.Refusal = refusal
			job.Reason = shortenReason(reason)
		}
	})
}

// MarkSkipped sets Job.IsSkipped. Call it before EndWaiting.
func (l *Log) MarkSkipped(ref Ref) { l.changeJob(ref, func(job *Job) { job.IsSkipped = true }) }

// Unqueue records that a client has stopped a job, unless the job has begun.
func (l *Log) Unqueue(ref Ref, client string) {
	l.changeJob(ref, func(job *Job) {
		if job.State.IsWaiting() {
			job.stopWaiting(client)
		}
	})
}

// stopWaiting ends a waiting job. If its first attempt has begun, the job counts as interrupted, but not as undone.
func (j *Job) stopWaiting(client string) {
	j.IsSettled = j.State == outcome.Requeued
	j.deny(outcome.Stopped)
	j.Reason = "removed from the queue by " + client
}

// Resume marks an interrupted job as running again, because its action has outlived the previous agent.
func (l *Log) Resume(ref Ref, active *Output) {
	l.changeJob(ref, func(job *Job) {
		job.State = outcome.Begun
		job.End = 0
		job.isLaunched = true
		job.Output = active
		l.noteOutputLocked(ref)
	})
}

func shortenReason(reason string) string {
	return string([]rune(reason[:min(len(reason), maxReason)])) // replaces a truncated character
}

// changeJob applies change to a job, and stores the record.
func (l *Log) changeJob(ref Ref, change func(*Job)) {
	l.changeRecord(ref, func(_ *Record, job *Job) { change(job) })
}

// changeRecord is like changeJob, but change may also modify the record. It does nothing if the job is unknown.
func (l *Log) changeRecord(ref Ref, change func(*Record, *Job)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.records[ref.ID]
	if e == nil || e.FindJob(ref.Key) == nil {
		return
	}
	r := e.clone()
	change(&r, r.FindJob(ref.Key))
	l.storeLocked(r)
	l.file.writeChanges(l)
}

// clone returns a copy of the record whose jobs may be changed.
func (e *entry) clone() Record {
	r := e.Record
	r.Jobs = slices.Clone(r.Jobs)
	return r
}

// amendLocked replaces the record of an entry in memory. The change must not affect any state, because amendLocked
// updates neither the file nor the indexes.
func (l *Log) amendLocked(e *entry, r Record) {
	l.records[r.ID] = &entry{Record: r, changeNumber: e.changeNumber, keepUntil: e.keepUntil}
}
