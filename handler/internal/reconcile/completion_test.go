package reconcile

import (
	"fmt"
	"testing"
	"time"
)

var now = time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)

func release(n int) Value {
	return Value{Name: "deploy", ID: fmt.Sprint(n), Number: uint64(now.UnixMilli()) + uint64(n)}
}

func wantClaim(t *testing.T, tracker *Tracker, v Value, at time.Time, want bool) {
	t.Helper()
	if got, _ := tracker.ClaimRun(v, at); got != want {
		t.Fatalf("a run for value %s is due: got %v, want %v", v.ID, got, want)
	}
}

func TestOneRunAtATimeAndNoneAfterCompletion(t *testing.T) {
	var tracker, restarted Tracker
	wantClaim(t, &tracker, release(1), now, true)
	wantClaim(t, &tracker, release(2), now, false)
	tracker.EndRun(release(1), nil, "", now)
	wantClaim(t, &tracker, release(2), now, true)
	tracker.EndRun(release(2), nil, "", now)
	restarted.Restore(tracker.Records(), now)
	wantClaim(t, &restarted, release(2), now, false)
	wantClaim(t, &restarted, release(1), now, false)
	wantClaim(t, &restarted, release(3), now, true)
}

func TestPausesAfterFailuresGrowToAnHour(t *testing.T) {
	var tracker Tracker
	at, longest := now, firstPause
	for range 20 {
		wantClaim(t, &tracker, release(1), at, true)
		tracker.EndRun(release(1), nil, "exit code 1", at)
		isDue, next := tracker.ClaimRun(release(1), at)
		if pause := next.Sub(at); isDue || pause < longest/2 || pause > longest {
			t.Fatalf("got a pause of %v, want %v to %v", pause, longest/2, longest)
		}
		at, longest = next, min(2*longest, time.Hour)
	}
	wantClaim(t, &tracker, release(2), now, true) // a new value does not wait
}

func TestNumberFromAWrongClockBlocksNothing(t *testing.T) {
	var tracker Tracker
	ahead := release(int(48 * time.Hour / time.Millisecond))
	tracker.Restore([]Record{{Value: ahead}}, now)
	if tracker.IsSuperseded("deploy", release(0).Number, now) {
		t.Error("an event is skipped because of a value from the future")
	}
	wantClaim(t, &tracker, release(1), now, true)
}

func TestTrackerForgetsTheOldestNames(t *testing.T) {
	var tracker Tracker
	for i := range maxNames + 10 {
		tracker.Restore([]Record{{Name: fmt.Sprint(i), ID: "id", Number: uint64(i + 1)}}, now)
	}
	if got := len(tracker.Records()); got != maxNames || tracker.Progress("0").ID != "" {
		t.Errorf("got %d names and %+v, want %d without the oldest", got, tracker.Progress("0"), maxNames)
	}
}

// A stolen keeper can make a client sign two texts with one number.
func TestValuesWithOneNumberCannotAlternate(t *testing.T) {
	var tracker Tracker
	ran := ""
	for _, id := range []string{"b", "a", "b", "a"} {
		v := Value{Name: "deploy", ID: id, Number: 7}
		if isDue, _ := tracker.ClaimRun(v, time.Now()); isDue {
			tracker.EndRun(v, nil, "", time.Now())
			ran += id
		}
	}
	if ran != "ba" {
		t.Errorf("got runs for %q, want one for b and then one for a", ran)
	}
}

func TestSuspendedValueRunsOnlyAfterAReload(t *testing.T) {
	var tracker Tracker
	now := time.Now()
	tracker.ClaimRun(release(1), now)
	tracker.SuspendRetries(release(1))
	tracker.EndRun(release(1), nil, "refused", now)
	if isDue, next := tracker.ClaimRun(release(1), now.Add(2*maxPause)); isDue || !next.IsZero() {
		t.Errorf("got due %t and the next run at %s, expected neither", isDue, next)
	}
	tracker.CancelBackoff()
	if isDue, _ := tracker.ClaimRun(release(1), now); !isDue {
		t.Error("got no run after CancelBackoff, expected one")
	}
}
