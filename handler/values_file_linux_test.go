package handler

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/handler/action"
)

func TestRunsOfAScriptNeedNoWriteOfTheValues(t *testing.T) {
	results, d := make(chan Result, 10), newDisk(t)
	config := reportTo(results, valueHandler(script(t, "grep -q v")))
	config.Specs[0].RunsLateEvents, config.ValuesFile = true, filepath.Join(t.TempDir(), "values")
	r, now := d.launch(t, config), uint64(time.Now().UnixMilli())
	for i, text := range []string{"v1", "bad", "v2\n"} {
		e := oneEvent
		e.EventID, e.Payload, e.LTime = fmt.Sprint("0", i), []byte(text), now+uint64(i)
		deliverRecorded(r, e)
		receive(t, results)
	}
	if fileExists(config.ValuesFile) {
		t.Error("got a file of values, expected that the records hold the runs")
	}
	for range 2 { // the first start reads the records, and the second the file
		closeRunner(t, r)
		r = d.launch(t, config)
		var got []string
		for _, run := range r.ValueHistory("deploy") {
			got = append(got, string(run.Text)+run.Failure)
		}
		if expected := []string{"v1", "badexit code 1", "v2\n"}; !slices.Equal(got, expected) {
			t.Errorf("got the history %q, expected %q", got, expected)
		}
		if got := r.ValueProgress(deployValue("v2\n", now)); got.Completed != 1 {
			t.Errorf("got %+v, expected that the last event has completed its value", got)
		}
		waitUntil(t, "the records release the runs", func() bool { return len(r.listHeldRuns()) == 0 })
	}
}

// The test takes the part of the service, as in actions_detached_linux_test.go.
func TestValueThatOutlivesItsAgentDoesNotRunAgain(t *testing.T) {
	for _, name := range []string{"job", "renamed"} {
		d, results, runs := newDisk(t), make(chan Result, 10), filepath.Join(t.TempDir(), "runs")
		config := reportTo(results, newActionSpec(t, KindValue, "echo >>"+runs+"; exec sleep 600"))
		config.SpillDir, config.ValuesFile = t.TempDir(), filepath.Join(t.TempDir(), "values")
		r, value := d.launch(t, config), Event{Kind: KindValue, Name: "job", EventID: "0a", LTime: 1}
		r.SetValues([]Event{value})
		waitUntil(t, "the action runs", func() bool { return fileExists(runs) })
		runID := formatRunID(value, r.ValueHistory("job")[0].Begin)
		closeRunner(t, r)
		receive(t, results)
		text, _ := json.Marshal(map[string]any{"RunID": runID, "End": time.Now()})
		write(t, filepath.Join(config.SpillDir, "action-job.result"), string(text), 0o600)

		spec := &config.Specs[0]
		spec.Name, spec.AgentActions.Direct = "actions/"+name, name
		renamed := spec.AgentActions.WithUser["job"]
		renamed.Name = name
		spec.Settings.Actions = map[string]string{name: renamed.Line}
		spec.AgentActions.WithUser = map[string]action.Action{name: renamed}
		r = d.launch(t, config)
		r.SetValues([]Event{value})
		if got := receive(t, results); !got.Done() || len(got.Notes) != 1 {
			t.Errorf("%s: got %+v, expected a success with a note about the output", name, got)
		}
		history := r.ValueHistory("job")
		if got := r.ValueProgress(value); got.Completed != 1 || len(history) != 1 || history[0].Failure != "" {
			t.Errorf("%s: got %+v and the history %+v, expected one successful run", name, got, history)
		}
	}
}
