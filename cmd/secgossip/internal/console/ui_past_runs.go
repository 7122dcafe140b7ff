package console

import (
	"context"
	"slices"
	"time"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/ui"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/rpcauth"
)

// ReadPastRuns returns the runs of all jobs on a host, newest first, in the words of `handlers runs NAME`.
func ReadPastRuns(ctx context.Context, s *session.Session, host string) ui.Table {
	table := ui.Table{
		Title: "Past runs of jobs", Columns: []string{"Time (UTC)", "Job", "By", "Argument", "Result", "Took"},
	}
	if s.Operator == nil || !s.IsGranted(rpcauth.Monitor) {
		table.Note = "to see the past runs of all jobs, use a client with the monitor grant"
		return table
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	q := question.Jobs{JobSelector: outcome.JobSelector{Name: outcome.AllJobs}, Nodes: []string{host}}
	all, err := cluster.AskForJobRuns(ctx, s, q)
	switch {
	case err != nil:
		table.Note = rpc.ErrorText(s.ExplainCallError(err))
	case len(all.MissingNodes) > 0:
		table.Note = "the past runs are unavailable because " + term.SafeText(host) + " has not answered. " +
			"If it is alive, its agent may need an upgrade"
	case all.OmittedCount > 0:
		table.Note = "the list is incomplete because the host has too many runs"
	}
	for _, run := range slices.Backward(all.Runs) {
		table.AddRow(run.Time.Format(time.DateTime), term.SafeText(run.Job), term.SafeText(run.Client),
			term.ShortenText(run.Argument), term.SafeText(run.ResultText()), run.DurationText())
	}
	return table
}
