package main

import (
	"strings"
	"testing"

	"github.com/secgossip/secgossip/internal/runs/verdict"
)

func TestOutcomesDetermineTheExitCode(t *testing.T) {
	for _, test := range []struct {
		what    string
		host    hostOutcome
		missing []string
		code    int
		text    string
	}{
		{"all have run", hostOutcome{Runs: 2}, nil, exitDone, ""},
		{"one runs", hostOutcome{Runs: 1, WaitingCount: 1}, nil, exitSilent, "not reached: a"},
		{"a host is silent", hostOutcome{Runs: 1}, []string{"b"}, exitSilent, "not reached: b"},
		{"one failed", hostOutcome{Runs: 2, Failures: 1, WaitingCount: 1}, []string{"b"}, exitFailed, "handlers failed on a"},
		{"a queue was full", hostOutcome{Runs: 1, DroppedCount: 1}, nil, exitFailed, "handlers did not run on a: too many events waited"},
		{"one was removed", hostOutcome{RemovedCount: 1}, nil, exitFailed, "handlers did not run on a: a reload has removed them"},
	} {
		test.host.Node = "a"
		var view outcomeView
		view.update([]hostOutcome{test.host, {Node: "c", Runs: 1}}, test.missing)
		err := summaryError(verdict.Outcome.Summarize(verdict.Subject{}, view.States), errNotReached)
		code, text := exitDone, ""
		if err != nil {
			code, text = exitCode(err), err.Error()
		}
		if code != test.code || !strings.Contains(text, test.text) {
			t.Errorf("%s: got %d, %q, want %d, %q", test.what, code, text, test.code, test.text)
		}
	}
}
