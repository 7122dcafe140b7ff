package handler

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"
)

// awaitStop sends a stop, and returns the final states of its runs.
func awaitStop(t *testing.T, en *Engine, req StopRequest) []Run {
	t.Helper()
	stopped := en.Stop(req)
	waitUntil(t, "the stopped runs have ended", stopped.HaveEnded)
	if err := stopped.Sync(); err != nil {
		t.Fatal(err)
	}
	return stopped.List().Runs
}

func TestOnlyASecondCommandKillsAnAction(t *testing.T) {
	begun, cleaning := filepath.Join(t.TempDir(), "begun"), filepath.Join(t.TempDir(), "cleaning")
	line := fmt.Sprintf("trap 'touch %s; sleep 600' TERM; touch %s; sleep 600 & wait", cleaning, begun)
	r := launch(t, Config{Specs: []Spec{newActionSpec(t, KindUser, line)}})
	deliver(r, *signedBy(listedKey, Event{Kind: KindUser, Name: "job", EventID: "0a"}))
	waitUntil(t, "the action runs", func() bool { return fileExists(begun) })
	r.Stop(newStopRequest("job", listedKey, 10))
	waitUntil(t, "the action cleans up", func() bool { return fileExists(cleaning) })
	run := r.jobs[0].actions["job"].activeRun
	for name, req := range map[string]StopRequest{
		"resent stop":    newStopRequest("job", listedKey, 10),
		"another client": newStopRequest("job", otherKey, 11),
	} {
		if r.Stop(req); isClosed(run.killCh) {
			t.Fatalf("%s: got a kill, expected that the cleanup continues", name)
		}
	}
	expectStop(t, awaitStop(t, r, newStopRequest("job", listedKey, 11)),
		"stopped: stopped by bob, and killed before its cleanup had finished")
}

// requestAction does for a run of the first handler what `secgossip action job` does.
func requestAction(t *testing.T, en *Engine, e Event) *actionRun {
	w := en.jobs[0]
	active := w.active.addRun(t.Context(), e, nil, time.Now())
	defer w.active.removeRun(active) // as after the handler's timeout
	run, err := w.actions["job"].requestRun(en, w.newActionRequests(active), time.Hour, nil)
	if err != nil {
		t.Fatal(err)
	}
	return run
}

// Threat L16.
func TestStopEndsAnActionThatAHandlerHasRequested(t *testing.T) {
	for _, name := range []string{"job", "deploy"} {
		begun, spec := filepath.Join(t.TempDir(), "begun"), everyEvent(script(t, "exit 0"))
		spec.Filters = []Filter{{KindUser, "deploy"}}
		spec.Settings.Actions = map[string]string{"job": "touch " + begun + "; sleep 600"}
		r := launch(t, Config{Specs: []Spec{spec}})
		e, now := *signedBy(listedKey, oneEvent), uint64(time.Now().UnixMilli())
		requestAction(t, r, e)
		waitUntil(t, "the action runs", func() bool { return fileExists(begun) })
		expectStop(t, awaitStop(t, r, newStopRequest(name, otherKey, now)), "begun: "+refusalOtherClient)
		expectStop(t, awaitStop(t, r, newStopRequest(name, listedKey, now)), "stopped: stopped by bob")
		if err := r.jobs[0].checkActionStops("job", e); errors.Is(err, errCancelled) != (name == "job") {
			t.Errorf("after a stop of %s: got %v for a further request of that event", name, err)
		}
	}
}

func TestStoppedValueWaitsForTheNextValue(t *testing.T) {
	results, d := make(chan Result, 10), newDisk(t)
	config := reportTo(results, valueHandler(script(t, hangingDeploy)))
	config.Specs[0].Settings.Timeout = time.Hour
	r, hanging := d.launch(t, config), *signedBy(listedKey, deployValue("hang", 1))
	r.SetValues([]Event{hanging})
	awaitActiveOutput(t, r, "hang")
	expectStop(t, awaitStop(t, r, newStopRequest("deploy", otherKey, 2)), "begun: "+refusalOtherClient)
	expectStop(t, awaitStop(t, r, newStopRequest("deploy", listedKey, 2)), "stopped: stopped by bob")
	receive(t, results)
	r = d.launch(t, config)
	r.retryValues(Changes{})
	deliver(r, hanging)
	if got := r.ValueProgress(hanging); got.Refusal != "stopped by bob" || r.jobs[0].values.Progress("deploy").IsBusy {
		t.Errorf("after a restart: got %+v, expected a stopped value", got)
	}
	r.SetValues([]Event{deployValue("good", 3)})
	if got := receive(t, results); !got.Done() {
		t.Errorf("got %v, expected a success for the next value", got.Err)
	}
}

func TestStopAcceptsTheLabelOfAHandlerWithoutAName(t *testing.T) {
	r := launchGated(t, "")
	expectStop(t, awaitStop(t, r, newStopRequest(r.jobs[0].spec.Label(), listedKey, 1<<62)), bothStopped)
}
