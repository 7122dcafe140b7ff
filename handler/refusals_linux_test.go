package handler

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// refusedAddress is the target of connectLine. The sandbox refuses the call, so no packet is sent.
const refusedAddress = "127.0.0.1:9"

// connectLine returns a command that opens a connection and prints no error.
func connectLine(t *testing.T) string {
	skipIfShort(t)
	if !fileExists("/bin/bash") {
		missing.Skipf(t, "needs bash")
	}
	return "/bin/bash -c ': </dev/tcp/" + strings.Replace(refusedAddress, ":", "/", 1) + "' 2>/dev/null"
}

func TestRefusedRunFailsWithTheSetting(t *testing.T) {
	const refusal = "the sandbox refused network access; set `network: yes`, or use an action"
	for ending, expected := range map[string]string{"echo down": refusal, "exit 7": "exit code 7; " + refusal} {
		var log bytes.Buffer
		answers := make(chan Answer, 1)
		got := runConfig(t, Config{
			Specs:  []Spec{everyEvent(connectLine(t) + " || " + ending)},
			Logger: slog.New(slog.NewTextHandler(&log, nil)), OnAnswer: func(a Answer) { answers <- a },
		}, Event{Kind: KindQuery, Name: "up", EventID: "1", Deadline: time.Now().Add(patience)})
		if answer := receive(t, answers); answer.Found || answer.Failure != expected ||
			got.formatFailure() != expected {
			t.Errorf("got %+v and the reason %q, expected no answer and %q", answer, got.formatFailure(), expected)
		}
		if strings.Contains(fmt.Sprint(got.Notes), refusedAddress) || !strings.Contains(log.String(), refusedAddress) {
			t.Errorf("expected the address only in the log; got the notes %q and the log:\n%s", got.Notes, log.String())
		}
	}
}

// Threat L14: a false answer must not start an action.
func TestRefusedRunStartsNoFirstAction(t *testing.T) {
	connect, ask := connectLine(t), installAskProgram(t)
	for line, expected := range map[string]string{
		"ASK start":                    "start\n",
		"CONNECT || ASK start":         "",
		"CONNECT; ASK stop; ASK start": "",
		"ASK other; CONNECT; ASK stop": "",
		"ASK stop; CONNECT; ASK start": "stop\nstart\n",
	} {
		out := filepath.Join(folder(t), "ran")
		spec := everyEvent(strings.NewReplacer("ASK", ask, "CONNECT", connect).Replace(line))
		spec.Settings.Actions = map[string]string{"stop": "echo stop >> " + out, "start": "echo start >> " + out}
		got := runConfig(t, Config{Specs: []Spec{spec}}, Event{Kind: KindUser, Name: "x"})
		ran, _ := os.ReadFile(out) // missing if no action has run
		if string(ran) != expected || got.Done() == strings.Contains(line, "CONNECT") {
			t.Errorf("%s: ran %q with the result %v, expected %q", line, ran, got.Err, expected)
		}
	}
}

func TestRefusedValueWaitsForAReloadOrASet(t *testing.T) {
	results := make(chan Result, 10)
	spec := valueHandler(connectLine(t) + "; cat")
	r := launch(t, Config{Specs: []Spec{spec}, OnResult: func(r Result) { results <- r }})
	awaitRun := func(value Event) {
		t.Helper()
		if got := receive(t, results); got.Event.EventID != value.EventID {
			t.Errorf("got a run for %s, expected %s", got.Event.EventID, value.EventID)
		}
		if got := r.ValueProgress(value); !strings.Contains(got.Failure, "a reload or a set") || !got.NextRun.IsZero() {
			t.Errorf("got %+v, expected a failure without a next run", got)
		}
	}
	first, second := deployValue("v1", 1), deployValue("v2", 2)
	r.SetValues([]Event{first})
	awaitRun(first)
	reload(t, r, spec)
	awaitRun(first)
	r.SetValues([]Event{second})
	awaitRun(second)
}

func TestRefusedWriteEndsTheRetriesOnlyAfterExitCodeZero(t *testing.T) {
	skipIfShort(t)
	closed := write(t, filepath.Join(folder(t), "closed"), "", 0o444)
	for ending, hasRetry := range map[string]bool{"exit 0": false, "exit 1": true} {
		results := make(chan Result, 10)
		spec := valueHandler("cat > " + closed + "; " + ending)
		r := launch(t, Config{Specs: []Spec{spec}, OnResult: func(r Result) { results <- r }})
		value := deployValue("v1", 1)
		r.SetValues([]Event{value})
		receive(t, results)
		if got := r.ValueProgress(value); got.Failure == "" || got.NextRun.IsZero() == hasRetry {
			t.Errorf("%s: got %+v, expected a failure with a next run: %t", ending, got, hasRetry)
		}
	}
}
