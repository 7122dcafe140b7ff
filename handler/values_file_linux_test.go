package handler

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/handler/action"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

func TestRunsOfAScriptNeedNoWriteOfTheValues(t *testing.T) {
	results, d := make(chan Result, 10), newDisk(t)
	config := reportTo(results, valueHandler(script(t, "grep -q v")))
	config.Specs[0].RunsLateEvents = true
	r, now := d.launch(t, config), uint64(time.Now().UnixMilli())
	for i, text := range []string{"v1", "bad", "v2\n"} {
		e := oneEvent
		e.EventID, e.Payload, e.LTime = fmt.Sprint("0", i), []byte(text), now+uint64(i)
		deliver(r, e)
		receive(t, results)
	}
	if d.readFile(valuesFileName) != "" {
		t.Error("got a file of values, expected that the records hold the runs")
	}
	for range 2 { // the first start reads the records, and the second the file
		r = d.launch(t, config)
		var got []string
		for _, run := range listHistory(r, "deploy") {
			got = append(got, string(run.Event.Text)+run.Reason)
		}
		if expected := []string{"v1", "badexit code 1", "v2\n"}; !slices.Equal(got, expected) {
			t.Errorf("got the history %q, expected %q", got, expected)
		}
		if got := r.ValueProgress(deployValue("v2\n", now)); got.Completed != 1 {
			t.Errorf("got %+v, expected that the last event has completed its value", got)
		}
		waitUntil(t, "the file has the runs", func() bool { return d.readFile(valuesFileName) != "" })
	}
}

// The test takes the part of the service, as in actions_detached_linux_test.go.
func TestValueThatOutlivesItsAgentDoesNotRunAgain(t *testing.T) {
	for name, completed := range map[string]int{"job": 1, "renamed": 0} { // a renamed action is another program
		d, results, runs := newDisk(t), make(chan Result, 10), filepath.Join(t.TempDir(), "runs")
		config := reportTo(results, newActionSpec(t, KindValue, "echo >>"+runs+"; exec sleep 600"))
		r, value := d.launch(t, config), Event{Kind: KindValue, Name: "job", EventID: "0a", LTime: 1}
		r.SetValues([]Event{value})
		waitUntil(t, "the action runs", func() bool { return fileExists(runs) })
		runID := formatRunID(value, time.UnixMilli(listHistory(r, "job")[0].Begin))
		closeEngine(t, r)
		receive(t, results)
		text, _ := json.Marshal(map[string]any{"RunID": runID, "End": time.Now()})
		write(t, filepath.Join(d.folder, "action-job.result"), string(text), 0o600)

		spec := &config.Specs[0]
		spec.Name, spec.Program, spec.AgentActions.Direct = "actions/"+name, "action "+name, name
		renamed := spec.AgentActions.WithUser["job"]
		renamed.Name = name
		spec.Settings.Actions = map[string]string{name: renamed.Line}
		spec.AgentActions.WithUser = map[string]action.Action{name: renamed}
		r = d.launch(t, config)
		r.SetValues([]Event{value})
		if got := receive(t, results); !got.Done() || len(got.Notes) != 1 {
			t.Errorf("%s: got %+v, expected a success with a note about the output", name, got)
		}
		history := slices.DeleteFunc(listHistory(r, "job"), func(run Run) bool { return run.Key != "actions/job" })
		if got := r.ValueProgress(value); got.Completed != completed || len(history) != 1 ||
			history[0].State != outcome.Done {
			t.Errorf("%s: got %+v and the history %+v, expected one successful run", name, got, history)
		}
	}
}
