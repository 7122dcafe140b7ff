package eventcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cluster"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

// eventRunsView is the JSON output of `handlers runs --event`.
type eventRunsView struct {
	Runs         []any    `json:"runs"`
	Running      []any    `json:"running,omitempty"`
	MissingNodes []string `json:"missing"`
}

// showRunsOfEvent prints the runs on all hosts of the event in req. If a host has kept no run, it prints the recorded
// state, so that no failure stays hidden.
func showRunsOfEvent(ctx context.Context, e *cli.Env, s *session.Session, req *secgossipv1.ListRunsRequest) error {
	id, err := cluster.ParseEventID(req.GetEventId())
	if err != nil {
		return err
	}
	recorded, err := cluster.AskOutcome(ctx, s, id, nil) // for the ID of a query or a value, it lists all hosts
	if err != nil {
		return err
	}
	var nodes []string
	for _, host := range recorded.Hosts {
		nodes = append(nodes, host.Node)
	}
	var asked question.Answers[*secgossipv1.ListRunsResponse]
	if len(nodes) > 0 {
		if asked, err = question.Ask(ctx, s.SendQuestion, question.Runs{Nodes: nodes, Filter: req}); err != nil {
			return err
		}
	}
	view := eventRunsView{Runs: []any{}, MissingNodes: append(recorded.MissingNodes, asked.Silent...)}
	for _, node := range slices.Sorted(maps.Keys(asked.ByHost)) {
		view.Runs = appendRuns(view.Runs, node, asked.ByHost[node].GetRuns())
		view.Running = appendRuns(view.Running, node, asked.ByHost[node].GetRunning())
	}
	err = e.PrintResult(view, func(w io.Writer) {
		var withoutRecord []string
		verdicts := recorded.Verdicts()
		for _, node := range slices.Sorted(maps.Keys(recorded.States)) {
			answer, state := asked.ByHost[node], recorded.States[node]
			showRuns(w, term.SafeText(node)+"  ", answer)
			switch {
			case len(answer.GetRuns())+len(answer.GetRunning()) > 0, state.LacksJob():
			case recorded.Name == "" && state == verdict.RecordLost:
				withoutRecord = append(withoutRecord, node)
			default:
				result := strings.TrimSuffix(state.Word()+": "+verdicts[node].Reason, ": ")
				fmt.Fprintf(w, "%s  %s; no output is available\n", term.SafeText(node), term.SafeText(result))
			}
		}
		if len(view.Runs)+len(view.Running) == 0 {
			warnOfNoRuns(e)
		} else if len(withoutRecord) > 0 {
			e.Warn("found no run with this ID on {}. To see where a value has run, run {}",
				term.JoinHosts(withoutRecord), problem.Here("secgossip get --history NAME"))
		}
	})
	return cmp.Or(err, session.SilentNodesError(view.MissingNodes, "to check whether they are alive, run {}",
		problem.Here("secgossip members")))
}

// appendRuns appends the JSON output for the runs of a host.
func appendRuns(list []any, node string, runs []*secgossipv1.Run) []any {
	viewOf := func(r *secgossipv1.Run) cluster.Run {
		run := cluster.RunOf(r)
		run.Node = node
		return run
	}
	for _, record := range term.RecordsOf(runs, viewOf, term.LastRunField) {
		list = append(list, record)
	}
	return list
}
