package runlog

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// finishInHistory runs a queued job for a text. A second passes first.
func finishInHistory(t *testing.T, l *Log, ref Ref, text string, state outcome.State) {
	t.Helper()
	time.Sleep(time.Second)
	start := newStart(false)
	start.IsInHistory, start.Text = true, []byte(text)
	check(t, l.Begin(ref, start))
	l.setOutputLocked(ref, nil) // an output would keep the record
	l.End(ref, Result{State: state, End: time.Now()})
	l.FoldRetry(ref)
}

func attemptValue(t *testing.T, l *Log, text string, state outcome.State) {
	t.Helper()
	ref := l.Queue(Record{ID: text, Kind: kindValue, Name: "deploy"}, []Candidate{{Name: "app"}})[0]
	finishInHistory(t, l, ref, text, state)
}

func listHistory(l *Log) []Run { return l.listHistoriesLocked()[jobName{"deploy", "app"}] }

func TestHistoryKeepsTheLastRunsAndMergesRepeatedFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		folder := t.TempDir()
		l := startLog(t, folder)
		for i := range 30 {
			attemptValue(t, l, fmt.Sprint(i), outcome.Done)
		}
		for range 50 {
			attemptValue(t, l, "flaky", outcome.Failed)
		}
		attemptValue(t, l, "flaky", outcome.Done)
		check(t, l.Close())
		time.Sleep(2 * runLife)
		l = openLog(t, folder)
		l.Prune(hasHistory)
		got := listHistory(l)
		if len(got) != MaxRuns || string(got[0].Event.Text) != "12" || got[18].Retries != 49 ||
			got[19].State != outcome.Done {
			t.Errorf("got %+v, want the runs from 12, one run for 50 failures, and a success", got)
		}
		time.Sleep(pruneInterval)
		l.Prune(func(string) bool { return false })
		if got := listHistory(l); len(got) > 0 {
			t.Errorf("got %d runs for a name that no job follows, want none", len(got))
		}
	})
}

func TestInterruptedAttemptsForAValueAreOneRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		folder := t.TempDir()
		l := startLog(t, folder)
		for range 12 {
			time.Sleep(time.Second)
			ref := l.Queue(Record{ID: "bad", Kind: kindValue, Name: "deploy"}, []Candidate{{Name: "app"}})[0]
			start := newStart(false)
			start.IsInHistory, start.Text = true, []byte("bad")
			check(t, l.Begin(ref, start))
			check(t, l.Close())
			l = openLog(t, folder)
			l.FoldRetry(l.TakeInterrupted()[0].Ref())
		}
		if got := listHistory(l); len(got) != 1 || got[0].Retries != 11 || got[0].State != outcome.Interrupted {
			t.Errorf("got %+v, want one run for 12 interrupted attempts", got)
		}
	})
}

func TestEachFailedEventHasItsOwnEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLog(t, t.TempDir())
		for i, isEvent := range []bool{true, true, false, true} {
			if isEvent {
				finishInHistory(t, l, deliverTo(l, newEvent(i), "app")[0], "v1", outcome.Failed)
			} else {
				attemptValue(t, l, "v1", outcome.Failed)
			}
			if got := listHistory(l); len(got) != i+1 || got[i].Retries != 0 || got[i].Begin != time.Now().UnixMilli() {
				t.Fatalf("after run %d: got %+v, want an entry for each run, with its own time", i, got)
			}
		}
	})
}
