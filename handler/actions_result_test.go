package handler

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/handler/action"
	"github.com/secgossip/secgossip/handler/internal/runlog"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

func TestSilentSystemdIsRecordedAsUndoneWork(t *testing.T) {
	const why = "systemd has not answered"
	result := resultOfAction(action.Report{Outcome: action.NotCompleted(why), Ending: action.Unknown}, Event{})
	job := runlog.Job{State: result.recordedState(), Reason: result.formatWarning()}
	if job.State != outcome.Unchecked || !strings.Contains(job.Reason, why) {
		t.Errorf("got %+v, expected an unchecked job with its reason", job)
	}
	table := runlog.Open(runlog.Config{Folder: t.TempDir()}, slog.New(slog.DiscardHandler))
	event := runlog.Delivery{ID: "0a", Input: new(outcome.Input)}
	ref := table.Deliver(event, []runlog.Candidate{{Name: "actions/job"}})[0]
	table.End(ref, runlog.Result{State: job.State, End: time.Now()})
	if run, _ := table.FindRun(ref); !run.IsWarning {
		t.Error("the job does not count as undone, expected a warning")
	}
}
