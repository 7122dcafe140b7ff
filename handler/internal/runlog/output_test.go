package runlog

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/handler/internal/capture"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// finishWithOutput runs a job for an event with its own payload. The run prints 10 KiB.
func finishWithOutput(t *testing.T, l *Log, number int, job string, state outcome.State) {
	t.Helper()
	time.Sleep(time.Second)
	event := newEvent(number)
	event.Input = &outcome.Input{Payload: fmt.Append(nil, number)}
	event.Name = job
	ref := deliverTo(l, event, job)[0]
	check(t, l.Begin(ref, newStart(false)))
	stream := capture.Output{Head: make([]byte, 10<<10)}
	l.SetOutput(ref, &Output{Begin: time.Now(), HasStarted: true, Stderr: stream, IsFailure: state == outcome.Failed})
	l.End(ref, Result{State: state, End: time.Now()})
}

func TestOnlyTheLatestRunsAndFailuresKeepTheirOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := startLog(t, t.TempDir())
		for i := range maxFailedOfJob + 1 {
			finishWithOutput(t, l, i, "dump", outcome.Failed)
		}
		for i := range 3 * maxRecentOutputs {
			finishWithOutput(t, l, 100+i, "purge", outcome.Done)
		}
		runs := l.ListWithOutput()
		if len(runs) != maxFailedOfJob+maxRecentOutputs || runs[0].Event.ID != newEvent(1).ID {
			t.Fatalf("got %d runs, want the latest %d failures and %d runs", len(runs), maxFailedOfJob,
				maxRecentOutputs)
		}
		if !slices.IsSortedFunc(runs, func(a, b Run) int { return cmp.Compare(a.Begin, b.Begin) }) {
			t.Errorf("got %+v, want the oldest run first", runs)
		}
		oldest, newest := len(runs[0].Output.Stderr.Bytes()), len(runs[len(runs)-1].Output.Stderr.Bytes())
		if oldest != maxFailedSize || newest != 10<<10 {
			t.Errorf("got %d and %d bytes, want a short output for the failure, and a whole output", oldest, newest)
		}
	})
}

func TestOutputOfFailuresIsLimitedAndExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		folder := t.TempDir()
		l := startLog(t, folder)
		for i := range maxFailedOutputs + 1 {
			finishWithOutput(t, l, i, fmt.Sprint("job", i%5), outcome.Failed)
		}
		check(t, l.Close())
		l = openLog(t, folder)
		l.LoadFailures()
		if runs := l.ListWithOutput(); len(runs) != maxFailedOutputs || runs[0].Event.ID != newEvent(1).ID {
			t.Errorf("got %d runs, want the newest %d", len(runs), maxFailedOutputs)
		}
		time.Sleep(latestFailureLife)
		l.Prune(hasHistory)
		if got, err := os.ReadFile(filepath.Join(folder, failuresFileName)); string(got) != "{}" {
			t.Errorf("got %.200s and %v after the last warning, want an empty file", got, err)
		}
	})
}
