package eventcmd

import (
	"context"
	"fmt"
	"slices"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/console"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/rpcauth"
)

// This file explains why hosts have not answered a query. Their runs and jobs require the monitor grant.

// maxQueryOutputHosts limits the hosts whose output `query` prints, because they usually print the same.
const maxQueryOutputHosts = 8

// hostRuns holds the runs for a query and the jobs of each host.
type hostRuns map[string]*secgossipv1.ListRunsResponse

// askForRuns returns the runs for a query on hosts, and their jobs. It omits the hosts that do not answer.
func askForRuns(ctx context.Context, s *session.Session, queryID string, nodes []string) hostRuns {
	if len(nodes) == 0 || !s.IsGranted(rpcauth.Monitor) {
		return nil
	}
	filter := &secgossipv1.ListRunsRequest{EventId: queryID, WithJobs: true}
	asked, _ := question.Ask(ctx, s.SendQuestion, question.Runs{Nodes: nodes, Filter: filter}) // only adds details
	return asked.ByHost
}

// printOutput prints the output and the notes of the runs, and returns the output for the JSON. It stops after
// maxQueryOutputHosts hosts that have any. The lines go to stderr, so that no script takes them for answers.
func (h hostRuns) printOutput(e *cli.Env, nodes []string) console.Outputs {
	outputs := make(console.Outputs)
	printedHosts := make(map[string]bool)
	for _, node := range nodes {
		printLine := func(line string) {
			printedHosts[node] = true
			fmt.Fprintln(e.Stderr, line)
		}
		for _, run := range h[node].GetRuns() {
			stdout := console.Chunk{Text: run.GetStdout(), SkippedBytes: run.GetStdoutOmitted()}
			stderr := console.Chunk{Text: run.GetStderr(), SkippedBytes: run.GetStderrOmitted()}
			if len(stdout.Text)+len(stderr.Text) > 0 {
				outputs.Add(node, stdout, stderr)
			}
			console.PrintLines(printLine, node, stdout.Text)
			console.PrintLines(printLine, node, stderr.Text)
			if skipped := stdout.SkippedBytes + stderr.SkippedBytes; skipped > 0 {
				printLine(console.DescribeSkipped(node, skipped))
			}
			for _, note := range run.GetNotes() {
				printLine(console.FormatNote(node, note))
			}
		}
		if len(printedHosts) == maxQueryOutputHosts {
			break
		}
	}
	return outputs
}

// hasJob reports whether a host has a job for a query.
func (h hostRuns) hasJob(node, name string) bool {
	var spec handler.Spec
	for _, job := range h[node].GetJobList().GetJobs() {
		for _, text := range job.GetFilters() {
			if filter, err := handler.ParseFilter(text); err == nil {
				spec.Filters = append(spec.Filters, filter)
			}
		}
	}
	return len(h[node].GetRuns()) > 0 || spec.Matches(handler.Event{Kind: handler.KindQuery, Name: name})
}

// explainSilence handles a query to which all selected hosts have replied that they have no answer. It returns an error
// if no host has a job for the query. A job that prints nothing is no failure.
func (h hostRuns) explainSilence(e *cli.Env, name string, nodes []string) error {
	check := problem.Do("check that a handler or action has the filter query:{}, or is named query-{} in the "+
		"handlers folder", name, name)
	switch {
	case slices.ContainsFunc(nodes, func(node string) bool { return h.hasJob(node, name) }):
		if !e.JSON {
			e.Warn("no host returned an answer, because the job printed nothing on its standard output")
		}
	case slices.ContainsFunc(nodes, func(node string) bool { return h[node] == nil }):
		e.Warn("no host returned an answer. Either the job printed nothing, or it is missing: {}", check)
	default:
		return problem.New(fmt.Errorf("no selected host has a job for the query %s", name),
			"{}. Otherwise, {}", check, problem.FindOrInstallJob())
	}
	return nil
}
