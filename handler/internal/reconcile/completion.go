// Package reconcile decides when a job runs for a value. A value is a named text that all hosts store.
//
// A job has completed a value if its run for that value succeeded. Each job has a Tracker, which allows one
// run at a time until the job has completed the current value. The Tracker waits longer after each failure. It
// never allows a run for a value that is older than a completed value or a completed event of that name. The package
// reads no clock and starts no program, so that tests can drive it in virtual time.
package reconcile

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

const (
	// The pause after a failed run doubles from firstPause to maxPause, and is shortened at random by up to 50%.
	firstPause = 5 * time.Second
	maxPause   = time.Hour

	// maxNames is the maximum number of names in a Tracker. It exceeds the number of names that a host stores.
	maxNames = 512
)

// Value identifies one version of a named value and the job program that runs for it. It does not hold
// the text. If the program changes, the value counts as not completed.
type Value struct {
	Name   string
	ID     string
	Number uint64 // Lamport time in milliseconds, comparable with the times of events

	Program string `json:",omitempty"` // empty in the records of earlier releases
}

// Record is the part of a job's progress that must survive a restart.
type Record struct {
	Value        // the latest completed value
	Text  []byte // first 512 bytes of the input of the latest successful run, which may have been for an event

	LaterEvent Event      `json:",omitzero"`  // the latest completed event, if no value was completed afterwards
	FailedRun  *FailedRun `json:",omitempty"` // the latest run, if it has failed

	// StartedEvent is the latest event that has started an action with a version, with any result.
	StartedEvent Event `json:",omitzero"`

	Stop Stop `json:",omitzero"` // the latest value that a client has stopped

	// LatestEnd is the end of the latest run that this record includes, in Unix milliseconds. See NoteEnd.
	LatestEnd int64 `json:",omitzero"`

	// Only Records sets Retry, and only Restore reads it.
	Retry Retry `json:",omitzero"`
}

// Stop describes a value for which the job must not run again.
type Stop struct{ ValueID, Client string }

// FailedRun describes a run for a value or an event that has started and failed.
type FailedRun struct {
	Text   []byte // first 512 bytes of the input
	Reason string
}

// Progress holds the state of one job for one value name: the completed version, the current version and the
// next retry.
type Progress struct {
	Record
	CurrentValue Value     // the value of the latest call of ClaimRun
	IsBusy       bool      // a run is queued or has started
	Failure      string    // why the latest run for the present value failed; empty if none failed
	NextRun      time.Time // earliest time of the next run after a failure

	failures    int
	isSuspended bool // see SuspendRetries
}

// selectValue makes v the current value. A new value does not wait for the pause of an earlier value.
func (p *Progress) selectValue(v Value) {
	if p.CurrentValue != v {
		p.CurrentValue, p.failures, p.Failure, p.NextRun = v, 0, "", time.Time{}
		p.isSuspended = false
	}
}

// noteFailure counts a failed attempt for the current value, and schedules the next run.
func (p *Progress) noteFailure(failure string, now time.Time) {
	p.failures++
	pause := p.longestPause()
	p.Failure, p.NextRun = failure, now.Add(pause-rand.N(pause/2))
	if p.isSuspended {
		p.NextRun = time.Time{}
	}
}

// longestPause returns the limit of the pause after the latest failure.
func (p *Progress) longestPause() time.Duration {
	return min(firstPause<<min(max(p.failures-1, 0), 16), maxPause)
}

// HasCompleted reports whether the program of v has succeeded for v. It ignores the number, which a keeper may raise
// when it signs a value again.
func (p Progress) HasCompleted(v Value) bool { return p.ID == v.ID && p.Program == v.Program }

// IsStopped reports whether a client has stopped the job for v.
func (p Progress) IsStopped(v Value) bool { return p.Stop.ValueID == v.ID && v.ID != "" }

// Tracker holds the progress of one job. The zero value is ready for use. It is safe for concurrent use.
type Tracker struct {
	mu     sync.Mutex
	byName map[string]*Progress
}

func (t *Tracker) progressLocked(name string) *Progress {
	if t.byName == nil {
		t.byName = make(map[string]*Progress)
	}
	if t.byName[name] == nil {
		if len(t.byName) >= maxNames {
			oldest := slices.MinFunc(slices.Collect(maps.Keys(t.byName)), func(a, b string) int {
				return cmp.Compare(t.byName[a].highestNumber(), t.byName[b].highestNumber())
			})
			delete(t.byName, oldest)
		}
		t.byName[name] = &Progress{Name: name}
	}
	return t.byName[name]
}

func (p *Progress) highestNumber() uint64 { return max(p.Number, p.CurrentValue.Number) }

// ClaimRun reports whether the job must run for the present value now. The caller then calls EndRun after the run.
// If the job waits after a failure, ClaimRun returns the time at which to call it again.
func (t *Tracker) ClaimRun(present Value, now time.Time) (isDue bool, next time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.progressLocked(present.Name)
	p.selectValue(present)
	switch {
	case p.IsBusy || p.isSuspended || !p.NeedsRun(present, now):
		return false, time.Time{}
	case outcome.IsPlausiblyNewer(p.Number, present.Number, now),
		// The lower id wins a tie.
		p.ID != "" && p.ID < present.ID && outcome.IsPlausiblyNewer(p.Number+1, present.Number, now):
		p.Failure = "this host has completed a later value"
		return false, time.Time{}
	case now.Before(p.NextRun):
		return false, p.NextRun
	}
	p.IsBusy = true
	return true, time.Time{}
}

// EndRun records the end of a run that ClaimRun has allowed. An empty failure means that the job completed the
// value.
func (t *Tracker) EndRun(v Value, text []byte, failure string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.progressLocked(v.Name)
	p.IsBusy = false
	switch {
	case failure == "":
		p.Record = Record{Value: v, Text: text, StartedEvent: p.StartedEvent, LatestEnd: p.LatestEnd}
		p.Failure, p.NextRun = "", time.Time{}
	case v == p.CurrentValue:
		p.noteFailure(failure, now)
	}
}

// SuspendRetries prevents further runs for v until the next CancelBackoff or the next value. Call it before EndRun. A
// restart ends the suspension, because the new agent may have other settings.
func (t *Tracker) SuspendRetries(v Value) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.progressLocked(v.Name); p.CurrentValue == v {
		p.isSuspended = true
	}
}

// StopValue prevents further runs for v. It reports whether the job still had to run for v.
func (t *Tracker) StopValue(v Value, client string, now time.Time) (wasDue bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.progressLocked(v.Name)
	if !p.NeedsRun(v, now) {
		return false
	}
	p.Stop = Stop{ValueID: v.ID, Client: client}
	return true
}

// NeedsRun reports whether the job is running for v, or will run for it.
func (p Progress) NeedsRun(v Value, now time.Time) bool {
	return !p.HasCompleted(v) && !p.IsOvertaken(v, now) && !p.IsStopped(v)
}

// CancelBackoff cancels the backoff for all names, so that ClaimRun allows the retry of a failed run at once.
func (t *Tracker) CancelBackoff() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.byName {
		p.NextRun, p.isSuspended = time.Time{}, false
	}
}

// ClearCompleted marks the values of the selected names as not completed. Older values still do not run. It reports
// whether any of these names had a completed run.
func (t *Tracker) ClearCompleted(isSelected func(name string) bool) (hasCleared bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, p := range t.byName {
		if isSelected(name) {
			hasCleared = hasCleared || p.ID != "" || p.Text != nil
			p.forgetRuns(p.Program)
		}
	}
	return hasCleared
}

// forgetRuns clears the results of all runs, and sets the program. Older values still do not run.
func (p *Progress) forgetRuns(program string) {
	value := Value{Name: p.Name, Number: p.Number, Program: program}
	p.Record = Record{Value: value, StartedEvent: p.StartedEvent, Stop: p.Stop, LatestEnd: p.LatestEnd}
}

// IsSuperseded reports whether an event is older than the current or the completed value with the same name. A host
// that was offline may receive the newer value first. A run for the older event would then undo that value.
func (t *Tracker) IsSuperseded(name string, ltime uint64, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byName[name]
	return p != nil &&
		(outcome.IsPlausiblyNewer(p.Number, ltime, now) || outcome.IsPlausiblyNewer(p.CurrentValue.Number, ltime, now))
}

// NoteFailedRun records that a run for a value or an event of this name has started and failed.
func (t *Tracker) NoteFailedRun(name string, input []byte, reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progressLocked(name).FailedRun = &FailedRun{Text: copyText(input), Reason: reason}
}

func copyText(input []byte) []byte { return slices.Clone(input[:min(len(input), outcome.MaxInput)]) }

// Progress returns the job's state for the named value.
func (t *Tracker) Progress(name string) Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.byName[name]; p != nil {
		return *p
	}
	return Progress{}
}

// Records returns the state to store, ordered by name.
func (t *Tracker) Records() (records []Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(t.byName)) {
		p := t.byName[name]
		if p.ID != "" || p.Program != "" || p.FailedRun != nil || p.Stop != (Stop{}) || p.StartedEvent.LTime > 0 {
			record := p.Record
			if p.failures > 0 && !p.HasCompleted(p.CurrentValue) {
				record.Retry = Retry{p.CurrentValue, p.failures, p.Failure, p.NextRun}
			}
			records = append(records, record)
		}
	}
	return records
}
