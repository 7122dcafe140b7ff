package warning

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/handler/internal/runlog"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

func TestBacklogHasItsLengthAndAge(t *testing.T) {
	now := time.Now()
	queue := func(name string, length int, age time.Duration) Queue {
		return Queue{Job: Job{Label: name}, Length: length, Since: now.Add(-age)}
	}
	short := queue("flush", 900, backlogAge-time.Second)
	if got := OfQueues([]Queue{short, {}}, now); len(got) > 0 {
		t.Errorf("got %v, expected no advice for a burst", got)
	}
	got := OfQueues([]Queue{short, queue("dump", 1, time.Minute), queue("handlers/purge", 40, time.Hour)}, now)
	const expected = "events are queued: 40 events for handlers/purge, the oldest for 1h; " +
		"1 event for dump, the oldest for 1m"
	if len(got) != 1 || got[0].What != expected || got[0].Severity != problem.Advice ||
		!strings.Contains(got[0].Next, "`secgossip handlers stop purge`") {
		t.Errorf("got %+v, expected the advice %q", got, expected)
	}
}

// newRuns returns count undone runs for different events. event has the syntax of a filter.
func newRuns(count int, event string, job runlog.Job) (runs []runlog.Run) {
	kind, name, _ := strings.Cut(event, ":")
	for i := range count {
		record := &runlog.Record{
			ID: fmt.Sprint(event, i), Kind: strings.TrimPrefix(kind, "user"), Name: name, Client: "op",
		}
		runs = append(runs, runlog.Run{Job: job, Event: record, IsUndone: true, IsWarning: true})
	}
	return runs
}

var (
	failedJob     = runlog.Job{State: outcome.Failed, Reason: "exit code 3"}
	overflowedJob = runlog.Job{State: outcome.Dropped, Refusal: outcome.RefusedQueue, Reason: "the queue was full"}
)

func TestDroppedEventsAreWarningsWithTheirReason(t *testing.T) {
	expired := runlog.Job{State: outcome.Expired}
	got := OfDropped(slices.Concat(
		newRuns(2, "user:purge", expired),
		newRuns(2, "user:purge", expired), // a second job of these events
		newRuns(1, "user:drain", expired),
		newRuns(1, "user:reboot", runlog.Job{State: outcome.Stalled, Reason: "the host booted"}),
		newRuns(7, "user:purge", overflowedJob),
		newRuns(1, "user:dump", failedJob),
	))
	expected := []struct{ code, what, next string }{
		{"events-expired", "3 events expired while this host was down or cut off: drain by op", "dismiss NAME"},
		{"events-dropped", "1 event did not run, because the host booted: reboot by op", "dismiss reboot"},
		{"handler-dropped", "7 events did not run, because the queue was full: 7 of purge", "dismiss purge"},
	}
	if len(got) != len(expected) {
		t.Fatalf("got %v, expected %v", got, expected)
	}
	for i, p := range got {
		if e := expected[i]; p.Code != e.code || p.Severity != problem.Warning || !strings.HasPrefix(p.What, e.what) ||
			!strings.Contains(p.Next, e.next) {
			t.Errorf("got %+v, expected a warning with %v", p, e)
		}
	}
}

func TestProblemsOfJobsNameTheNextStep(t *testing.T) {
	failure := newRuns(1, "user:deploy", failedJob)
	for _, test := range []struct {
		job        Job
		runs       []runlog.Run
		what, next string // expected substrings; empty if no problem is expected
	}{
		{Job{}, nil, "", ""},
		{Job{IsDegraded: true}, failure, "", ""},
		{Job{}, newRuns(1, "set:deploy", failedJob), "", ""},
		{Job{}, failure, "failed for user:deploy at ", "To list the events"},
		{Job{}, newRuns(3, "user:deploy", failedJob), "and 2 more before it (exit code 3)", "To list the events"},
		{
			Job{}, newRuns(1, "member-failed", failedJob),
			"failed for member-failed at ", "`secgossip handlers runs`. This clears after a successful run",
		},
		{
			Job{Values: map[string]bool{"deploy": true}}, failure,
			"failed for user:deploy at ", "roll back with `secgossip set deploy OLD-VALUE`",
		},
		{Job{Values: map[string]bool{"deploy": false}}, failure, "failed for user:deploy", "To list the events"},
		{
			Job{}, newRuns(1, "user:deploy", runlog.Job{State: outcome.Done, HasWarning: true}),
			"may not have done all of its work for user:deploy at ", "what was denied",
		},
		{
			Job{Label: "actions/dump"}, newRuns(1, "user:dump", runlog.Job{State: outcome.Interrupted}),
			"was interrupted for user:dump at ", "`secgossip handlers dismiss dump`",
		},
		{Job{}, newRuns(7, "member-join", overflowedJob), "left 7 events unhandled", "`queue`"},
	} {
		all := test.job.OfRuns(test.runs)
		if test.what == "" && len(all) == 0 {
			continue
		}
		if len(all) != 1 || test.what == "" || !strings.Contains(all[0].What, test.what) ||
			!strings.Contains(all[0].Next, test.next) || all[0].Cause == "" {
			t.Errorf("%+v: got %+v, want %q, %q", test.job, all, test.what, test.next)
		}
	}
}

func TestDegradedJobKeepsItsFixUnlessItIsASlowAction(t *testing.T) {
	slow := problem.HandlerSlow.Wrap(errors.New("it creeps"), "{}", problem.Do("hurry"))
	for isAction, next := range map[bool]string{false: "hurry", true: "fire fewer events"} {
		got := Job{Label: "dump", IsAction: isAction}.NameJob(slow)
		if !strings.Contains(got.What, "is degraded: it creeps") || !strings.Contains(got.Next, next) {
			t.Errorf("action %t: got %+v, want the cause and %q", isAction, got, next)
		}
	}
}

func TestFullListOfFailuresMayBeIncomplete(t *testing.T) {
	for count, want := range map[int]bool{maxFailures - 1: false, maxFailures: true, 2 * maxFailures: true} {
		var runs []runlog.Run
		for i := range count {
			runs = append(runs, newRuns(1, fmt.Sprint("user:e", i), failedJob)...)
		}
		got := Job{}.OfRuns(runs)[0].What
		if strings.HasSuffix(got, "there may be more") != want ||
			strings.Count(got, "user:") != min(count, maxFailures) ||
			!strings.Contains(got, fmt.Sprintf("user:e%d ", count-1)) {
			t.Errorf("%d failures: got %q, want the latest failures, and the remark: %t", count, got, want)
		}
	}
}

func TestWarningNamesAnArgumentOnlyIfItIsAChoice(t *testing.T) {
	for argument, want := range map[string]bool{"shop": true, "192.0.2.1": false} {
		job := failedJob
		job.Argument = argument
		got := Job{Choices: []string{"shop"}}.OfRuns(newRuns(1, "user:dump", job))[0].What
		if strings.Contains(got, argument) != want {
			t.Errorf("got %q, want %s in it: %t", got, argument, want)
		}
	}
}
