package handler

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/test/fixture"
)

// killedRun returns the disk state that a kill during a run for oneEvent would leave.
func killedRun(t *testing.T, spec Spec, dir string) *testDisk {
	t.Helper()
	d := newDisk(t)
	results := make(chan Result, 1)
	r := launch(t, d.config(spec, results))
	r.Dispatch(oneEvent)
	waitUntil(t, "the program runs", func() bool { return fileExists(dir + "/runs") })
	left := d.snapshot(t)
	write(t, dir+"/go", "", 0o644)
	receive(t, results)
	closeRunner(t, r)
	isEmpty(t, d.folder)
	return left
}

func TestRunThatAKillCutShortIsReportedOnce(t *testing.T) {
	fixture.SkipIfShort(t)
	dir := writableFolder(t)
	spec := everyEvent(script(t, fmt.Sprintf("echo run >> %s/runs; until [ -e %[1]s/go ]; do sleep 0.01; done", dir)))
	spec.Name, spec.Settings = "slow", Settings{Writable: []string{dir}}
	left := killedRun(t, spec, dir)

	for start, want := range []int{1, 0} {
		log := new(bytes.Buffer)
		config := left.config(spec, make(chan Result, 1))
		config.Logger = slog.New(slog.NewTextHandler(log, nil))
		r := launch(t, config)
		got := strings.Count(log.String(), "was interrupted when the agent was killed, and will not run again\" handler=slow event=user:deploy event_id=0a\n")
		if got != want {
			t.Errorf("start %d names it %d times, want %d: %s", start+1, got, want, log)
		}
		history := r.History()
		if len(history) != want || want == 1 && (history[0].Event.EventID != "0a" || history[0].Err != errCutShort || history[0].Event.Principal != "alice") {
			t.Errorf("start %d: got the history %+v", start+1, history)
		}
		closeRunner(t, r)
		isEmpty(t, left.folder)
	}
}

func TestInterruptedRunWithoutANameIsReportedByItsID(t *testing.T) {
	spec := everyEvent(script(t, "true"))
	spec.Name = "slow"
	d := newDisk(t)
	if err := os.MkdirAll(d.folder, 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(d.folder, "0a-"+hashTitle("slow")+traceSuffix), "", 0o600) // a full disk takes no content
	r := launch(t, d.config(spec, make(chan Result, 1)))
	if got := r.Stats()[0].Failing; len(got) != 1 || got[0].Event != "event 0a" {
		t.Errorf("got the failures %+v, want one for event 0a", got)
	}
}

func TestManyRunsThatWereCutShortAreSummedUp(t *testing.T) {
	skipIfShort(t)
	dir := writableFolder(t)
	spec := everyEvent(script(t, fmt.Sprintf("echo run >> %s/runs; until [ -e %[1]s/go ]; do sleep 0.01; done", dir)))
	spec.Name, spec.Settings = "slow", Settings{Writable: []string{dir}}
	left := killedRun(t, spec, dir)
	// After a power cut, trace files may exist but be empty.
	names, err := filepath.Glob(left.folder + "/0a-*")
	if err != nil || len(names) != 1 {
		t.Fatalf("got %q, %v", names, err)
	}
	for i := range 14 {
		if err := os.WriteFile(strings.Replace(names[0], "/0a-", fmt.Sprintf("/%02x-", 0xb0+i), 1), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	log := new(bytes.Buffer)
	config := left.config(spec, make(chan Result, 1))
	config.Logger = slog.New(slog.NewTextHandler(log, nil))
	r := launch(t, config)
	if got := strings.Count(log.String(), "handler=slow event=\"\" event_id=b"); got != maxLoggedInterruptedRuns-1 {
		t.Errorf("%d lines without content, want %d: %s", got, maxLoggedInterruptedRuns-1, log)
	}
	if !strings.Contains(log.String(), "more handler runs were interrupted; to list them, run `secgossip handlers runs`\" count=5\n") {
		t.Errorf("no summary: %s", log)
	}
	if got := len(r.History()); got != 15 {
		t.Errorf("%d in the history, want 15", got)
	}
}
