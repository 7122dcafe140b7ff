package reconcile

import (
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// One job usually serves both the events and the value of a name. On each host, a completed event
// overrides all earlier values if its payload is a valid value text. The retry of a value therefore cannot
// undo a rollback that an event has made. A rollout also runs only once per host, although it fires events
// and then stores a value with an earlier number. Such an event also overrides earlier events with another text, so
// that the step of a rollout cannot undo a rollback.

// Event is an event with 1 to 512 bytes of payload.
type Event struct {
	LTime uint64
	Text  []byte
}

// IsOvertaken reports whether the program of v has succeeded for a later event. The job must not run for v then.
func (p Progress) IsOvertaken(v Value, now time.Time) bool {
	return p.Program == v.Program && outcome.IsPlausiblyNewer(p.LaterEvent.LTime, v.Number, now)
}

// HasLaterText reports whether a run has succeeded for another text with a higher Lamport time than an event. The
// job must not run for that event then.
func (p Progress) HasLaterText(ltime uint64, payload []byte, now time.Time) bool {
	return p.LaterEvent.Replaces(ltime, payload, now)
}

// Replaces reports whether e is later than another event, and has a different text.
func (e Event) Replaces(ltime uint64, payload []byte, now time.Time) bool {
	return outcome.IsText(payload) && outcome.IsPlausiblyNewer(e.LTime, ltime, now) && !slices.Equal(e.Text, payload)
}

// SetStartedEvent sets Record.StartedEvent.
func (t *Tracker) SetStartedEvent(name string, e Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progressLocked(name).StartedEvent = e
}

// IsCompletedByEvent reports whether the program of v has succeeded for a later event with the same text as v.
// No event is later than a number from a wrong clock. For such a value, the event must be the latest run.
func (p Progress) IsCompletedByEvent(v Value, text []byte, now time.Time) bool {
	isLatestRun := p.Program == v.Program && !p.IsBusy && outcome.IsText(text) && slices.Equal(p.Text, text)
	return (p.IsOvertaken(v, now) || outcome.IsFromFuture(v.Number, now) && isLatestRun) &&
		slices.Equal(p.LaterEvent.Text, text)
}

// CompleteByEvent records the present value as completed if Progress.IsCompletedByEvent is true, so that the value
// stays completed after further events. It reports whether a Record changed.
func (t *Tracker) CompleteByEvent(present Value, text []byte, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.progressLocked(present.Name)
	if p.HasCompleted(present) || !p.IsCompletedByEvent(present, text, now) {
		return false
	}
	if outcome.IsPlausiblyNewer(p.Number, present.Number, now) {
		present.Number = p.Number // a value with a lower number must not run later
	}
	if outcome.IsFromFuture(present.Number, now) {
		p.LaterEvent = Event{} // a repeated value runs again
	}
	p.Value = present
	return true
}

// NoteEvent records that program has run for an event. An empty failure means that the run succeeded.
func (t *Tracker) NoteEvent(name, program string, ltime uint64, payload []byte, failure string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.progressLocked(name)
	if p.Program != program {
		p.forgetRuns(program)
	}
	if failure != "" { // the run may have undone a part of the earlier text
		p.Text, p.FailedRun = nil, &FailedRun{Text: copyText(payload), Reason: failure}
		return
	}
	p.Text, p.FailedRun = copyText(payload), nil
	// An earlier event with the same text may run, but must not let the events in between run afterwards.
	// An earlier event with another text has undone the later event, which must no longer complete a value.
	isRepetition := outcome.IsPlausiblyNewer(p.LaterEvent.LTime, ltime, now) && slices.Equal(p.LaterEvent.Text, payload)
	if outcome.IsText(payload) && !isRepetition {
		p.LaterEvent = Event{LTime: ltime, Text: p.Text}
	}
}
