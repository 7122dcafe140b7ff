package handler

import (
	"errors"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/runs/reconcile"
)

// eventSaveDelay is the delay before the start of a run for an event is saved. A shorter run is saved only at its end.
const eventSaveDelay = 250 * time.Millisecond

// ValueHistory returns the last 20 runs for a name, oldest first. It includes runs for events if their handler also
// serves values of that name. The history survives restarts in Config.ValuesFile.
func (r *Runner) ValueHistory(name string) (runs []reconcile.Run) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, w := range r.handlers {
		runs = append(runs, w.values.History(name)...)
	}
	if len(runs) > 0 && len(r.matchingLocked(Event{Kind: KindValue, Name: name})) > 1 {
		slices.SortStableFunc(runs, func(a, b reconcile.Run) int { return a.Begin.Compare(b.Begin) })
	}
	return runs[max(0, len(runs)-reconcile.MaxHistory):]
}

// recordAttempt adds a run that is about to start to the history. The caller passes the result to finish.
//
// For a value, it saves the history before the program starts. Otherwise a release that crashes its host
// would run again at once after each reboot. A failed write does not prevent the run, because a rollback must
// also work on a full disk.
func (w *worker) recordAttempt(r *Runner, e Event) (finish func(Result)) {
	if !e.isEventOrValue() || !w.spec.Matches(Event{Kind: KindValue, Name: e.Name}) {
		return func(Result) {}
	}
	w.values.BeginRun(reconcile.Run{
		Value: w.identifyValue(e), IsEvent: e.Kind == KindUser, Text: e.Payload, Client: e.Principal, Begin: time.Now(),
	})
	stopSaving := func() bool { return false }
	if e.Kind == KindValue {
		r.saveValues()
	} else {
		stopSaving = time.AfterFunc(eventSaveDelay, w.schedule.requestSave).Stop
	}
	return func(result Result) {
		stopSaving()
		if e.Kind == KindUser || !w.wasStoppedWithAgent(result) {
			w.values.FinishRun(e.Name, e.EventID, result.formatFailure(), time.Now())
		}
	}
}

// wasStoppedWithAgent reports whether the stop of the agent has ended a run. Such a run for a value stays active in the
// history, and the next agent treats it like a run that a crash has interrupted.
func (w *worker) wasStoppedWithAgent(result Result) bool {
	return errors.Is(result.Err, ErrClosed) || result.Started && result.wasInterrupted() && w.isStoppingSoon()
}
