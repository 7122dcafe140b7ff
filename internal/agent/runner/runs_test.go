package runner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
)

// newRun returns a successful run of a job for a user event.
func newRun(job int, name, id string) handler.Run {
	run := handler.Run{Number: job, State: outcome.Done}
	allocate(&run.Event)
	allocate(&run.Output)
	run.Event.Name, run.Event.ID, run.Output.HasStarted = name, id, true
	return run
}

// allocate sets a pointer whose type this package cannot import.
func allocate[T any](pointer **T) { *pointer = new(T) }

func TestFailureStaysInTheListOfRuns(t *testing.T) {
	var runs []handler.Run
	for id := range 30 {
		runs = append(runs, newRun(0, "deploy", fmt.Sprint(id)))
	}
	runs[0].IsWarning = true
	for _, c := range []struct {
		count, limit int
		expected     string
	}{
		{30, link.DefaultRuns, "20 from 29 to 0"},
		{2, link.DefaultRuns, "2 from 1 to 0"},
		{30, 2, "2 from 29 to 28"},
	} {
		list := selectRuns(slices.Clone(runs[:c.count]), &link.RunsRequest{Handler: -1, Limit: c.limit})
		got := fmt.Sprintf("%d from %s to %s", len(list), list[0].Event.ID, list[len(list)-1].Event.ID)
		if got != c.expected {
			t.Errorf("got %s, expected %s", got, c.expected)
		}
	}
}

func TestLaterRunForTheSameEventClearsAFailure(t *testing.T) {
	run := func(job int, name, id string, exitCode int) handler.Run {
		run := newRun(job, name, id)
		run.Output.ExitCode = exitCode
		return run
	}
	incomplete, killed := run(1, "backup", "incomplete", 0), run(1, "restart", "killed", 0)
	incomplete.IsWarning, killed.Output.Error = true, "killed"
	noted, dismissed := run(3, "greet", "noted", 0), run(4, "dump", "dismissed", 1)
	noted.Output.Notes, dismissed.IsDismissed = []string{"files were left"}, true
	var got []string
	for _, failing := range keepFailingRuns([]handler.Run{
		run(0, "deploy", "fixed", 1), run(1, "deploy", "other job", 1), incomplete, run(0, "restart", "other event", 2),
		run(0, "deploy", "done", 0), killed, run(2, "deploy", "earlier", 1), run(2, "deploy", "again", 1), noted,
		dismissed, run(handler.RemovedJob, "deploy", "removed", 1),
	}) {
		got = append(got, failing.Event.ID)
	}
	if expected := []string{"other job", "incomplete", "other event", "killed", "again"}; !slices.Equal(got, expected) {
		t.Errorf("got %q, expected %q", got, expected)
	}
}

func TestLongListCountsItsOmittedRuns(t *testing.T) {
	for _, size := range []int{1, 4000} {
		run := newRun(0, "deploy", "")
		run.Argument = strings.Repeat("a", size)
		sent := new(secgossipv1.RunReport)
		addRuns(sent, handler.RunList{Runs: slices.Repeat([]handler.Run{run}, 1500), OmittedCount: 7}, reader{})
		answer := must(t)(proto.Marshal(sent))
		got, err := question.Report{}.ParseAnswer(answer)
		if count := len(got.GetRuns()); err != nil || len(answer) > 1<<20 || count < 100 || count+int(got.Omitted) != 1507 {
			t.Errorf("got %d bytes, %d runs, %d omitted runs and %v, expected 1507 runs in all within 1 MiB",
				len(answer), count, got.GetOmitted(), err)
		}
	}
}
