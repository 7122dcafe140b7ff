package runlog

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// refuseEvents lets the job "app" drop count events, and prunes as the runner does.
func refuseEvents(l *Log, first, count int) {
	for i := range count {
		l.EndWaiting(deliverTo(l, newEvent(first+i), "app")[0], outcome.Dropped, outcome.RefusedSigner, "")
		l.Prune(hasHistory)
	}
}

func TestLatestRunsOutlastOtherEventsFor90Days(t *testing.T) {
	folder := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := startLog(t, folder)
		for i := range MaxRuns + 5 {
			runJob(t, l, newEvent(i), "app", outcome.Done)
		}
		runJob(t, l, newEvent(99), "dump", outcome.Failed)
		time.Sleep(runLife - time.Hour)
		refuseEvents(l, 100, 2*MaxEnded)
		l.file.needsRewrite = true
		check(t, l.Close())

		l = openLog(t, folder)
		if got := l.List(Run.HasRun); len(got) != MaxRuns+1 || got[0].Event.ID != newEvent(5).ID {
			t.Fatalf("got %d runs, want the latest %d of one job, and the run of the other job", len(got), MaxRuns)
		}
		time.Sleep(2 * time.Hour)
		l.Prune(hasHistory)
		if got := l.List(Run.HasRun); len(got) > 0 {
			t.Errorf("got %d runs after 90 days, want none", len(got))
		}
	})
}

func TestRecordStaysWhileItsBatchOrEventCanReturn(t *testing.T) {
	folder := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l := startLog(t, folder)
		done, waiting := newEvent(0), newEvent(0)
		waiting.ID = outcome.BatchOf(done.ID) + "01"
		runJob(t, l, done, "app", outcome.Done)
		deliverTo(l, waiting, "app")
		time.Sleep(time.Hour)
		for i := range MaxRuns + 1 {
			runJob(t, l, newEvent(1+i), "app", outcome.Done)
		}
		refuseEvents(l, 100, 2*MaxEnded)
		checkStates(t, l, done, outcome.Done)
		checkStates(t, l, newEvent(1), outcome.Done) // is not among the latest runs, but has not expired
	})
}

// The agent stops before the network process has stored the release of an event.
func TestPrunedRunDoesNotBecomeAMissedEvent(t *testing.T) {
	folder := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l, done := startLog(t, folder), newEvent(0)
		runJob(t, l, done, "app", outcome.Done)
		time.Sleep(runLife)
		missed := newEvent(1)
		refuseEvents(l, 100, 2*MaxEnded)
		l.file.needsRewrite = true
		check(t, l.Close())

		l = openLog(t, folder)
		checkStates(t, l, done)
		for want, d := range map[outcome.State]Delivery{outcome.Unknown: done, outcome.Expired: missed} {
			l.EndUndelivered(d, []Candidate{{Name: "app"}}, outcome.Expired, "")
			checkStates(t, l, d, want)
		}
	})
}

func TestFloodKeepsMemoryAndFileBounded(t *testing.T) {
	folder := t.TempDir()
	l := startLog(t, folder)
	for round := range 10 {
		refuseEvents(l, round*MaxEnded, MaxEnded)
		check(t, l.Sync())
		const maxLines = 5 * MaxEnded
		if len(l.records) > 2*MaxEnded || l.file.lineCount > maxLines {
			t.Fatalf("got %d records and %d lines, want at most %d and %d",
				len(l.records), l.file.lineCount, 2*MaxEnded, maxLines)
		}
	}
}

func TestEventsWithoutAJobDisplaceNoResult(t *testing.T) {
	l := startLog(t, t.TempDir())
	refuseEvents(l, 0, 1)
	for i := range 3 * MaxEnded {
		l.RecordNoJob(newEvent(1+i).ID, "", outcome.Targets{})
		l.Prune(hasHistory)
	}
	checkStates(t, l, newEvent(0), outcome.Dropped)
	if len(l.records) > 2*MaxEnded+2 {
		t.Errorf("got %d records, want at most %d", len(l.records), 2*MaxEnded+2)
	}
}

func TestQueryIsForgottenOnlyAfterItsExpiry(t *testing.T) {
	folder := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l, query := startLog(t, folder), newQuery(1)
		runJob(t, l, query, "disk", outcome.Done)
		check(t, l.Close())
		l = openLog(t, folder)
		time.Sleep(5 * time.Minute)
		l.Prune(hasHistory)
		checkNoStart(t, l, query, "disk")
		time.Sleep(clockTolerance + time.Second)
		l.Prune(hasHistory)
		if len(l.records) > 0 {
			t.Errorf("got %d records, want none", len(l.records))
		}
	})
}

// One of the two processes has lost a file, so the job may have run.
func TestJobWhoseEventNeverReturnsBecomesUnknown(t *testing.T) {
	folder := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l, lost, waiting := startLog(t, folder), newEvent(1), newEvent(2)
		deliverTo(l, lost, "app")
		deliverTo(l, waiting, "app")
		check(t, l.Close())
		l = openLog(t, folder)
		deliverTo(l, waiting, "app")
		time.Sleep(time.Hour)
		l.Prune(hasHistory)
		checkStates(t, l, lost, outcome.Unknown)
		checkStates(t, l, waiting, outcome.Queued)
	})
}
