package handler

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Failure is an event for which the latest run of a handler failed or may not have done all of its work.
type Failure struct {
	Event string // kind and name, as in user:deploy
	At    time.Time
	Why   string // empty: it exited with 0 although something was refused, or it was cut short
}

// failures holds the failures of one handler by event. The zero value is ready for use.
type failures struct {
	mu      sync.Mutex
	all     map[string]Failure // by event
	savedAt time.Time          // when the latest change was reported, for saveStep
}

const (
	// maxFailures is the maximum number of failures of a handler. The oldest failure is removed first.
	maxFailures = 16

	// failureLifetime is how long a failure counts without another run. Operators have seen it by then.
	failureLifetime = 24 * time.Hour

	// failureSaveInterval limits how often a failure that repeats itself is saved. Each event could write to the disk otherwise.
	failureSaveInterval = time.Hour
)

// noteResult stores the failure of a run, or removes the failure that a successful run ends. It reports whether the
// failures must be saved.
func (f *failures) noteResult(r Result) (changed bool) {
	if errors.Is(r.Err, ErrLate) || errors.Is(r.Err, ErrClosed) || errors.Is(r.Err, ErrTimeout) && r.Event.isQueryExpired() {
		return false // the run is repeated after the restart, or the client of the query has seen the timeout
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	event := r.Event.filterText()
	before, failed := f.all[event]
	if r.Done() && !r.isIncomplete && r.failedAction == "" {
		delete(f.all, event)
		return failed
	}
	if f.all == nil {
		f.all = make(map[string]Failure)
	}
	why := fmt.Sprintf("exit code %d", r.ExitCode)
	switch {
	case r.Err != nil:
		why = textOf(r.Err)
	case r.Done() && r.failedAction != "":
		why = fmt.Sprintf("action %q failed", r.failedAction)
	case r.Done():
		why = ""
	}
	f.all[event] = Failure{Event: event, At: r.Begin, Why: why}
	if len(f.all) > maxFailures {
		delete(f.all, f.listLocked()[0].Event)
	}
	if failed && before.Why == why && r.Begin.Sub(f.savedAt) < failureSaveInterval {
		return false
	}
	f.savedAt = r.Begin
	return true
}

// noteUnfinished stores that a run for an event did not end and is not repeated. An earlier failure for the event stays.
func (r *Runner) noteUnfinished(w *worker, e Event, at time.Time) {
	if e.Kind != KindQuery && w.recentFailures.addIfAbsent(Failure{Event: e.filterText(), At: at}) {
		r.saveFailures()
	}
}

// addIfAbsent stores a failure unless its event has a failure or the list is full. It reports whether it did.
func (f *failures) addIfAbsent(one Failure) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, exists := f.all[one.Event]; exists || len(f.all) >= maxFailures {
		return false
	}
	if f.all == nil {
		f.all = make(map[string]Failure)
	}
	f.all[one.Event] = one
	return true
}

// restoreFailures replaces the failures with those of an earlier run of the agent. A time in the future becomes the
// present: the clock was ahead, and the failure would count until that time.
func (f *failures) restoreFailures(all []Failure) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.all = make(map[string]Failure)
	now := time.Now()
	for _, one := range all[:min(len(all), maxFailures)] {
		if one.At.After(now) {
			one.At = now
		}
		f.all[one.Event] = one
	}
}

// listFailures returns the failures that still count, the oldest first.
func (f *failures) listFailures() []Failure {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.all, func(_ string, one Failure) bool { return time.Since(one.At) >= failureLifetime })
	return f.listLocked()
}

func (f *failures) listLocked() []Failure {
	return slices.SortedFunc(maps.Values(f.all), func(a, b Failure) int { return a.At.Compare(b.At) })
}
