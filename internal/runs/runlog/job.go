package runlog

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// This file changes the state of one job.

// ErrEnded is returned if a job no longer waits for its start, for example because a client has stopped it.
var ErrEnded = errors.New("the job has already begun or ended")

// maxReason limits Job.Reason, in bytes.
const maxReason = 160

// Begin records the start of a job. If it returns nil, the start is on disk, and the program may start. holdsInput
// becomes Job.HoldsInput.
func (l *Log) Begin(ref Ref, isIdempotent, holdsInput bool) error {
	if ref == (Ref{}) {
		return nil
	}
	if err := l.checkRoom(ref); err != nil {
		return err
	}
	hasBegun := false
	l.changeJob(ref, func(job *Job) {
		if job.State.IsWaiting() {
			hasBegun = true
			job.CanRepeat = isIdempotent && job.State == Queued
			job.HoldsInput = holdsInput
			job.waitedAs = job.State
			job.State = Begun
			job.Begin = time.Now().UnixMilli()
		}
	})
	if !hasBegun {
		return ErrEnded
	}
	if err := l.Sync(); err != nil {
		l.UndoBegin(ref)
		return fmt.Errorf("cannot record the start: %w", err)
	}
	return nil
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
		if job.State != Begun {
			return
		}
		job.State = job.waitedAs
		job.CanRepeat = false
		job.isLaunched = false
		if job.State == Queued {
			job.Begin = 0
			job.HoldsInput = false
		}
	})
}

// HasEnded reports whether a job is in a final state.
func (l *Log) HasEnded(ref Ref) bool {
	if ref == (Ref{}) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.records[ref.ID]
	return e == nil || e.FindJob(ref.Key) == nil || !e.FindJob(ref.Key).State.IsOpen()
}

// Launch records that the kernel has executed the program of a job. Unless the job can be repeated, it no longer needs
// its event.
func (l *Log) Launch(ref Ref) { l.changeJob(ref, func(job *Job) { job.isLaunched = true }) }

// Result is the end of a job's attempt.
type Result struct {
	State      State // Done, Failed, Stopped, Interrupted or Unchecked
	Reason     string
	HasNotes   bool
	HasWarning bool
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
		}
	})
}

// EndWaiting records that a waiting job will never start.
func (l *Log) EndWaiting(ref Ref, state State, refusal Refusal, reason string) {
	l.changeJob(ref, func(job *Job) {
		if job.State.IsWaiting() {
			job.deny(state)
			job.Refusal = refusal
			job.Reason = shortenReason(reason)
		}
	})
}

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
	j.IsSettled = j.State == Requeued
	j.deny(Stopped)
	j.Reason = "removed from the queue by " + client
}

// Resume marks an interrupted job as running again, because its action has outlived the previous agent.
func (l *Log) Resume(ref Ref) {
	l.changeJob(ref, func(job *Job) {
		job.State = Begun
		job.End = 0
		job.isLaunched = true
	})
}

func shortenReason(reason string) string {
	return string([]rune(reason[:min(len(reason), maxReason)])) // replaces a truncated character
}

// changeJob applies change to a job, and stores the record.
func (l *Log) changeJob(ref Ref, change func(*Job)) {
	if ref == (Ref{}) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.records[ref.ID]
	if e == nil || e.FindJob(ref.Key) == nil {
		return
	}
	r := e.clone()
	change(r.FindJob(ref.Key))
	l.storeLocked(r)
	l.file.writeChanges(l)
}

// clone returns a copy of the record whose jobs may be changed.
func (e *entry) clone() Record {
	r := e.Record
	r.Jobs = slices.Clone(r.Jobs)
	return r
}
