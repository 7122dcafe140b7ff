package handler

import (
	"strings"
	"testing"

	"github.com/secgossip/secgossip/handler/action"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/runlog"
)

func TestSilentSystemdIsRecordedAsUndoneWork(t *testing.T) {
	const why = "systemd has not answered"
	result := resultOfAction(action.Report{Outcome: action.NotCompleted(why), Ending: action.Unknown}, Event{})
	job := runlog.Job{State: result.recordedState(), Reason: result.formatWarning()}
	if job.State != runlog.Unchecked || !strings.Contains(job.Reason, why) {
		t.Errorf("got %+v, expected an unchecked job with its reason", job)
	}
	if !(runlog.Record{Input: new(outcome.Input)}).IsUndone(job) {
		t.Error("the job does not count as undone, expected a warning")
	}
}
