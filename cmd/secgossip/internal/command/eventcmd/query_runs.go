package eventcmd

import (
	"context"
	"fmt"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/console"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/rpcauth"
)

// This file prints the output of jobs that have not answered a query. That output requires the monitor grant.

// maxQueryOutputHosts limits the hosts whose output `query` prints, because they usually print the same.
const maxQueryOutputHosts = 8

// hostRuns holds the runs for a query of each host.
type hostRuns map[string]*secgossipv1.ListRunsResponse

// askForRuns returns the runs for a query on hosts. It omits the hosts that do not answer.
func askForRuns(ctx context.Context, s *session.Session, queryID string, nodes []string) hostRuns {
	if len(nodes) == 0 || !s.IsGranted(rpcauth.Monitor) {
		return nil
	}
	filter := &secgossipv1.ListRunsRequest{EventId: queryID}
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
