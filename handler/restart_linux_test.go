package handler

import (
	"fmt"
	"testing"

	"github.com/secgossip/secgossip/internal/test/fixture"
)

func TestRunThatAStopKillsIsReportedAfterTheRestart(t *testing.T) {
	fixture.SkipIfShort(t)
	dir := writableFolder(t)
	spec := everyEvent(script(t, fmt.Sprintf("echo run >> %s/runs; exec sleep 600", dir)))
	spec.Settings = Settings{Writable: []string{dir}}
	d, file := newDisk(t), t.TempDir()+"/failures"
	start := func() *Runner {
		config := d.config(spec, make(chan Result, 1))
		config.FailuresFile = file
		return launch(t, config)
	}
	r := start()
	r.Dispatch(oneEvent)
	waitUntil(t, "the program runs", func() bool { return fileExists(dir + "/runs") })
	closeRunner(t, r)

	for restart, wantRuns := range []int{1, 0} {
		r = start()
		if got := r.History(); len(got) != wantRuns {
			t.Errorf("restart %d: got the history %+v, want %d runs", restart+1, got, wantRuns)
		}
		if got := r.Stats()[0].Failing; len(got) != 1 || got[0].Event != "user:deploy" {
			t.Errorf("restart %d: got the failures %+v, want one for user:deploy", restart+1, got)
		}
		closeRunner(t, r)
	}
}

func TestDroppedEventsAreReportedAfterARestart(t *testing.T) {
	fixture.SkipIfShort(t)
	spec := everyEvent(script(t, "exec sleep 600"))
	spec.Settings.Queue = 1
	config := Config{Specs: []Spec{spec}, FailuresFile: t.TempDir() + "/failures"}
	r := launch(t, config)
	for range 5 {
		r.Dispatch(Event{Kind: KindUser, Name: "deploy"})
	}
	before := r.Stats()[0]
	waitUntil(t, "the file is written without a stop", func() bool { return fileExists(config.FailuresFile) })
	closeRunner(t, r)

	after := launch(t, config).Stats()[0]
	if before.Dropped == 0 || after.Dropped != before.Dropped || !after.LastDropped.Equal(before.LastDropped) || len(after.Failing) > 0 {
		t.Errorf("got %d events dropped at %v and the failures %+v, want %d at %v and no failure",
			after.Dropped, after.LastDropped, after.Failing, before.Dropped, before.LastDropped)
	}
}
