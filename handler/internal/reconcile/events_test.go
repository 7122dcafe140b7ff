package reconcile

import (
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

func TestOnlyALaterSuccessfulEventWithATextEndsTheRetriesOfAValue(t *testing.T) {
	type run struct {
		time                      int // relative to the value
		payload, program, failure string
	}
	good := run{time: 1, payload: "good"}
	for name, c := range map[string]struct {
		runs      []run
		isRetried bool
	}{
		"a rollback":                    {[]run{good}, false},
		"a rollback and an empty event": {[]run{good, {time: 2}}, false},
		"a rollback and a failed event": {[]run{good, {time: 2, payload: "worse", failure: "exit code 1"}}, false},
		"no payload":                    {[]run{{time: 1}}, true},
		"a large payload":               {[]run{{time: 1, payload: strings.Repeat("x", outcome.MaxInput+1)}}, true},
		"a failed event":                {[]run{{time: 1, payload: "good", failure: "exit code 1"}}, true},
		"an earlier event":              {[]run{{time: -1, payload: "good"}}, true},
		"an event from a wrong clock":   {[]run{{time: 48 * 3600 * 1000, payload: "good"}}, true},
		"an event for a former program": {[]run{{time: 1, payload: "good", program: "former"}}, true},
	} {
		var tracker Tracker
		wantClaim(t, &tracker, release(0), now, true)
		tracker.EndRun(release(0), nil, "exit code 1", now)
		for _, r := range c.runs {
			tracker.NoteEvent("deploy", r.program, release(r.time).Number, []byte(r.payload), r.failure, now)
		}
		if got, _ := tracker.ClaimRun(release(0), now.Add(time.Hour)); got != c.isRetried {
			t.Errorf("after %s, the value is retried: got %v, want %v", name, got, c.isRetried)
		}
		tracker.EndRun(release(0), nil, "exit code 1", now)
		wantClaim(t, &tracker, release(3), now, true) // no event blocks a later value
	}
}

func TestCompletedTextOutdatesOnlyEarlierEventsWithAnotherText(t *testing.T) {
	var before, tracker Tracker
	before.NoteEvent("deploy", "", release(5).Number, []byte("good"), "", now)
	before.NoteEvent("deploy", "", release(1).Number, []byte("good"), "", now) // must not lower the time
	before.NoteEvent("deploy", "", release(9).Number, []byte("worse"), "exit code 1", now)
	tracker.Restore(before.Records(), now)
	for _, c := range []struct {
		time      int
		payload   string
		isSkipped bool
	}{
		{4, "bad", true}, {5, "bad", false}, {6, "bad", false},
		{4, "good", false}, {4, "", false}, {4, strings.Repeat("x", outcome.MaxInput+1), false},
	} {
		got := tracker.Progress("deploy").HasLaterText(release(c.time).Number, []byte(c.payload), now)
		if got != c.isSkipped {
			t.Errorf("%.9q at %d is skipped: got %t, want %t", c.payload, c.time, got, c.isSkipped)
		}
	}
	tracker.NoteEvent("deploy", "", release(48*3600*1000).Number, []byte("from a wrong clock"), "", now)
	if tracker.Progress("deploy").HasLaterText(release(10).Number, []byte("next"), now) {
		t.Error("an event from a wrong clock blocks the next event, want a run")
	}
}

func TestStepCompletesOneValueWithANumberFromAWrongClock(t *testing.T) {
	const daysAhead = 48 * 3600 * 1000
	var tracker Tracker
	tracker.NoteEvent("deploy", "", release(1).Number, []byte("good"), "", now)
	for i, c := range []struct {
		text string
		want bool
	}{{"other", false}, {"good", true}, {"good", false}} {
		if got := tracker.CompleteByEvent(release(daysAhead+i), []byte(c.text), now); got != c.want {
			t.Errorf("value %d with the text %q is completed: got %v, want %v", i, c.text, got, c.want)
		}
	}
}

// A late step of an earlier rollout has undone the later step, so the value of the later rollout must run.
func TestLateEventWithAnotherTextReopensTheValue(t *testing.T) {
	now, tracker := time.Now(), new(Tracker)
	tracker.NoteEvent("deploy", "", release(5).Number, []byte("new"), "", now)
	tracker.NoteEvent("deploy", "", release(1).Number, []byte("old"), "", now)
	if p := tracker.Progress("deploy"); p.IsCompletedByEvent(release(4), []byte("new"), now) ||
		p.IsOvertaken(release(4), now) {
		t.Errorf("the value does not run: %+v", p)
	}
}
