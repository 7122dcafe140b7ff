package members

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestQuarantineEndsAnHourAfterTheLastOffence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQuarantine()
		if !q.quarantineMember("d") {
			t.Error("the first offence is not reported as new")
		}
		time.Sleep(50 * time.Minute)
		if q.quarantineMember("d") {
			t.Error("the second is")
		}
		time.Sleep(50 * time.Minute)
		if !q.IsQuarantined("d") || len(q.ListQuarantined()) != 1 {
			t.Error("it ended before the hour")
		}
		time.Sleep(10 * time.Minute)
		if q.IsQuarantined("d") || len(q.ListQuarantined()) != 0 {
			t.Error("it does not end")
		}
		if !q.quarantineMember("d") {
			t.Error("an offence after the quarantine is not reported as new")
		}
	})
}

// A member that keeps sending forged data must not flood the log or the observer.
func TestQuarantineIsReportedOnce(t *testing.T) {
	inLab(t, func(t *testing.T, l lab) {
		for range 10 {
			l.QuarantineMember(l.world.Get("d"), errors.New("forged"))
		}
		if got, want := l.takeObserved(), "member-quarantine d"; got != want || l.quarantineCount.Load() != 1 {
			t.Errorf("the observer received %q, want %q; %d quarantines are counted", got, want, l.quarantineCount.Load())
		}
	})
}
