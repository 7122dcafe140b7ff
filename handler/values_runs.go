package handler

import (
	"errors"
	"slices"
	"time"

	"github.com/secgossip/secgossip/handler/internal/runlog"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file applies the runs for values, and for the events of their names, to the progress of a job.

// eventSaveDelay is how long the file of values may lack the run of a script for an event. Each script in the folder
// follows a value, and most scripts only get events. The table keeps these runs for longer.
const eventSaveDelay = runlog.MinTextLife / 2

// queueValueLocked adds an attempt for a value to the table, and returns the value with its job.
func (en *Engine) queueValueLocked(w *worker, value Event) Event {
	matching := en.matchingLocked(value)
	candidate := listCandidates(value, matching)[slices.Index(matching, w)]
	value.job = en.table.Queue(recordOfValue(value), []runlog.Candidate{candidate})[0]
	return value
}

func recordOfValue(value Event) runlog.Record {
	return runlog.Record{
		ID: value.EventID, Kind: string(KindValue), Name: value.Name, Client: value.Principal,
		ClientKey: slices.Clone(value.ClientKey[:]), LTime: value.LTime, Text: value.payloadPrefix(),
	}
}

// noteValueStart updates the progress for a run that is about to start. The caller must call undo if the program does
// not start. A failed write does not prevent the run, because a rollback must also work on a full disk.
func (w *worker) noteValueStart(e Event) (undo func()) {
	isServed := w.servesValue(e)
	// This run may replace the release of a name that the job followed before its filters changed.
	hasCleared := e.isEventOrValue() && w.values.ClearCompleted(func(name string) bool {
		return (name != e.Name || !isServed) && !w.spec.Matches(Event{Kind: KindValue, Name: name})
	})
	isVersion := isServed && w.spec.takesVersion()
	undo = func() {}
	if isVersion {
		earlier := w.recordStartedVersion(e)
		undo = func() {
			w.values.SetStartedEvent(e.Name, earlier)
			w.engine.values.requestSave()
		}
	}
	if hasCleared || isVersion {
		_ = w.engine.saveValues() // scheduleValues tries again
	}
	return undo
}

// noteValueResult records the result of a run for a value, or for a user event if the job also serves values of that
// name. It reports whether the caller must save the values.
func (w *worker) noteValueResult(result Result) (mustSave bool) {
	e, failure := result.Event, result.formatFailure()
	switch {
	case errors.Is(result.Err, ErrClosed):
		return false
	case e.Kind == KindValue && errors.Is(result.Err, errInterrupted):
		w.values.EndInterruptedRun(w.identifyValue(e), e.Payload, time.Now())
	case e.Kind == KindValue:
		if result.Started && failure != "" {
			w.values.NoteFailedRun(e.Name, e.Payload, failure)
		}
		// A refusal would only repeat, unless a reload has come during the run.
		if result.refusal != "" && result.reloadCount == w.engine.reloadCount.Load() {
			w.values.SuspendRetries(w.identifyValue(e))
			failure += ". The next attempt follows a reload or a set"
		}
		w.values.EndRun(w.identifyValue(e), e.Payload, failure, time.Now())
	case e.Kind == KindUser && result.Started && w.servesValue(e):
		w.values.NoteEvent(e.Name, w.spec.Program, e.LTime, e.Payload, failure, time.Now())
	default:
		return false
	}
	canBeReplayed := w.values.NoteEnd(e.Name, result.Begin.Add(result.Duration))
	if canBeReplayed && e.Kind == KindUser && w.spec.RunsLateEvents && len(e.Payload) <= outcome.MaxInput {
		w.engine.values.requestSaveWithin(eventSaveDelay)
		return false
	}
	return true
}

// settleReplacedEvents settles the undone events of this job that a completed value has replaced.
func (w *worker) settleReplacedEvents(value Event) {
	en := w.engine
	en.mu.RLock()
	defer en.mu.RUnlock()
	for _, run := range en.table.List(func(run runlog.Run) bool {
		return run.IsUndone && run.Event.IsEvent() && run.Event.Name == value.Name && run.Event.LTime < value.LTime
	}) {
		if owner := en.findSuccessorLocked(run); owner == nil || owner.jobState == w.jobState {
			en.table.Settle(run.Ref())
		}
	}
}
