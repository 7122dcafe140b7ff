package reconcile

import (
	"encoding/json"
	"testing"
	"time"
)

// restartTracker returns the Tracker of the next agent.
func restartTracker(t *testing.T, before *Tracker, now time.Time) *Tracker {
	t.Helper()
	text, err := json.Marshal(before.Records())
	if err != nil {
		t.Fatal(err)
	}
	var records []Record
	if err := json.Unmarshal(text, &records); err != nil {
		t.Fatal(err)
	}
	after := new(Tracker)
	after.Restore(records, now)
	return after
}

func TestPausesGrowWhileAValueCrashesItsHost(t *testing.T) {
	tracker, now, bad := new(Tracker), time.Unix(1e9, 0), Value{Name: "deploy", ID: "bad", Number: 1}
	for attempt := range 12 {
		wantClaim(t, tracker, bad, now, true)
		tracker = restartTracker(t, tracker, now)
		tracker.EndInterruptedRun(bad, []byte("bad"), now)
		isDue, next := tracker.ClaimRun(bad, now)
		least := min(firstPause<<attempt/2, maxPauseAfterStart)
		if pause := next.Sub(now); isDue || pause < least || pause > maxPauseAfterStart {
			t.Fatalf("attempt %d: got a pause of %v, want %v to %v", attempt, pause, least, maxPauseAfterStart)
		}
		if got := tracker.Progress("deploy").Failure; (got == "") != (attempt == 0) {
			t.Errorf("attempt %d: got the failure %q, want a failure from the second attempt", attempt, got)
		}
		now = next
	}
	wantClaim(t, tracker, Value{Name: "deploy", ID: "good", Number: 2}, now.Add(-time.Minute), true)
}

func TestPauseAfterAFailureSurvivesARestart(t *testing.T) {
	tracker, now, bad := new(Tracker), time.Unix(1e9, 0), Value{Name: "deploy", ID: "bad", Number: 1}
	tracker.ClaimRun(bad, now)
	tracker.NoteFailedRun("deploy", nil, "exit code 1")
	tracker.EndRun(bad, nil, "exit code 1", now)
	want := tracker.Progress("deploy").NextRun
	if isDue, next := restartTracker(t, tracker, now).ClaimRun(bad, now); isDue || !next.Equal(want) {
		t.Errorf("got %t and %v, want no run before %v", isDue, next, want)
	}
}

func TestPauseDoesNotGrowIfTheClockWasAheadBeforeARestart(t *testing.T) {
	tracker, now, v := new(Tracker), time.Unix(1e9, 0), release(1)
	ahead := now.Add(49 * time.Hour)
	tracker.ClaimRun(v, ahead)
	tracker.NoteFailedRun(v.Name, nil, "exit code 1")
	tracker.EndRun(v, nil, "exit code 1", ahead)
	tracker = restartTracker(t, tracker, now)
	wantClaim(t, tracker, v, now, false)
	wantClaim(t, tracker, v, now.Add(firstPause), true)
}
