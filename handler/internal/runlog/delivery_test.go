package runlog

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

func TestIDStartsAJobAgainOnlyAfterItsExpiry(t *testing.T) {
	folder := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l, first := startLog(t, folder), newEvent(1)
		runJob(t, l, first, "app", outcome.Failed)
		time.Sleep(4 * time.Minute)
		checkNoStart(t, l, newEvent(1), "app")
		time.Sleep(time.Hour)
		checkNoStart(t, l, first, "app")
		runJob(t, l, newEvent(1), "app", outcome.Done)
		check(t, l.Close())
		checkStates(t, openLog(t, folder), first, outcome.Done)
	})
}

func TestClientCannotEraseItsRunByUsingItsIDAgain(t *testing.T) {
	folder := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := startLog(t, folder)
		runJob(t, l, newEvent(1), "app", outcome.Failed)
		runJob(t, l, newQuery(1), "disk", outcome.Done)
		checkStates(t, l, newEvent(1), outcome.Failed)
		time.Sleep(time.Hour)
		refuseEvents(l, 1, 1)
		check(t, l.Close())

		l = openLog(t, folder)
		checkStates(t, l, newEvent(1), outcome.Dropped)
		got := l.List(func(run Run) bool { return run.State == outcome.Failed })
		if len(got) != 1 || got[0].Event.EventID() != newEvent(1).ID {
			t.Errorf("got %+v, want the failed run", got)
		}
	})
}

func TestCopiedIDHidesNoRunAndNoFailure(t *testing.T) {
	folder, copied, event := t.TempDir(), newEvent(1), newEvent(1)
	copied.Client = "mallory"
	l := startLog(t, folder)
	runJob(t, l, copied, "app", outcome.Done)
	runJob(t, l, event, "app", outcome.Failed)
	check(t, l.Close())
	l = openLog(t, folder)
	for _, d := range []Delivery{copied, event} {
		checkNoStart(t, l, d, "app")
	}
	checkStates(t, l, event, outcome.Done, outcome.Failed)
}

// The job "app" has run, and the job "cache" is queued when the agent restarts with other settings.
func TestChangedSettingsRunNoJobTwice(t *testing.T) {
	for name, test := range map[string]struct {
		jobs []string
		want outcome.State
	}{
		"unchanged":            {[]string{"app", "cache"}, outcome.Queued},
		"job added":            {[]string{"app", "cache", "new"}, outcome.Queued},
		"queued job renamed":   {[]string{"app", "cache2"}, outcome.Queued},
		"queued job removed":   {[]string{"app"}, outcome.Removed},
		"finished job renamed": {[]string{"app2", "cache"}, outcome.Queued},
		"both jobs renamed":    {[]string{"app2", "cache2"}, outcome.Removed},
	} {
		t.Run(name, func(t *testing.T) {
			folder, d := t.TempDir(), newEvent(1)
			l := startLog(t, folder)
			ref := deliverTo(l, d, "app", "cache")[0]
			check(t, l.Begin(ref, newStart(false)))
			l.End(ref, Result{State: outcome.Done})
			check(t, l.Close())
			l = openLog(t, folder)
			if got := deliverTo(l, d, test.jobs...)[0]; got != (Ref{}) {
				t.Errorf("got the queued job %v, want no second run", got)
			}
			checkStates(t, l, d, outcome.Done, test.want)
		})
	}
}

func TestEventIsNeededExactlyAsLongAsAJobMayStart(t *testing.T) {
	l := startLog(t, t.TempDir())
	for i, isIdempotent := range []bool{false, true} {
		d := newEvent(i)
		checkNeed := func(step string, want bool) {
			if got := l.NeedsEvent(outcome.BatchOf(d.ID)); got != want {
				t.Errorf("idempotent %t, %s: got %t, want %t", isIdempotent, step, got, want)
			}
		}
		ref := deliverTo(l, d, "app")[0]
		checkNeed("queued", true)
		check(t, l.Begin(ref, newStart(isIdempotent)))
		checkNeed("begun", true)
		l.Launch(ref)
		checkNeed("launched", isIdempotent)
		l.End(ref, Result{State: outcome.Done})
		checkNeed("ended", false)
	}
}
