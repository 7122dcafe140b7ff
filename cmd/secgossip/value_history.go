package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
	"github.com/secgossip/secgossip/internal/runs/reconcile"
	"github.com/secgossip/secgossip/rpcauth"
)

// pastRunView is one entry of one host in the JSON output of `get --history`.
type pastRunView struct {
	Node   string    `json:"node"`
	ID     string    `json:"id"`
	Kind   string    `json:"kind"` // the command: set or event
	Value  string    `json:"value"`
	Client string    `json:"client"`
	Begin  time.Time `json:"begin"`
	End    time.Time `json:"end,omitzero"`
	State  string    `json:"state"`
	Reason string    `json:"reason,omitempty"`
	Runs   uint32    `json:"runs"`
}

// historyView is the JSON output of `get --history`.
type historyView struct {
	Name         string        `json:"name"`
	Runs         []pastRunView `json:"history"` // oldest first
	MissingNodes []string      `json:"missing"` // hosts that have not answered
	OlderNodes   []string      `json:"too_old"` // hosts that keep no history
}

func (h *historyView) addHost(node string, progress *secgossipv1.ValueProgress) {
	if progress.GetRollout() == nil && progress.GetState() != reconcile.StateNoHandler {
		h.OlderNodes = append(h.OlderNodes, node)
	}
	for _, run := range progress.GetHistory() {
		view := pastRunView{
			Node: node, ID: run.GetId(), Kind: "set", Value: string(run.GetText()), Client: run.GetPrincipal(),
			Begin: run.GetBegin().AsTime(), Runs: run.GetCount(),
			State: reconcile.StateRunning, Reason: run.GetFailure(),
		}
		if run.GetEvent() {
			view.Kind = "event"
		}
		if run.GetEnd() != nil {
			view.End, view.State = run.GetEnd().AsTime(), reconcile.StateDone
		}
		if view.Reason != "" {
			view.State = reconcile.StateFailed
		}
		h.Runs = append(h.Runs, view)
	}
}

// askHistory passes the progress and the past runs of each host for a name to take, and returns the silent hosts. On
// the host socket, it asks only this host.
func (s *session) askHistory(ctx context.Context, name string, take func(string, *secgossipv1.ValueProgress)) (
	silent []string, err error,
) {
	listed, err := s.ListValues(ctx, &secgossipv1.ListValuesRequest{Name: name}) // also checks the grant
	if err != nil {
		return nil, err
	}
	if s.operator == nil {
		take(listed.GetNode(), listed.GetProgress())
		return nil, nil
	}
	query := rpcauth.QueryRequest{
		Name: rpcauth.ValueQuery, Payload: []byte(name), Ack: true, Timeout: min(s.timeout, outcomeTimeout),
	}
	addSilent := func(r client.Reply) { silent = append(silent, r.Node) }
	missing, err := s.Ask(ctx, query, client.QueryCallbacks{Unanswered: addSilent, Replied: func(r client.Reply) {
		progress := new(secgossipv1.ValueProgress)
		if r.Kind == client.Answer && proto.Unmarshal(r.Payload, progress) == nil {
			take(r.Node, progress)
		} else if r.Kind != client.Ack {
			addSilent(r)
		}
	}})
	return slices.Compact(slices.Sorted(slices.Values(append(silent, missing...)))), err
}

// readHistory returns the past runs for a name on all hosts.
func (s *session) readHistory(ctx context.Context, name string) (historyView, error) {
	history := historyView{Name: name, Runs: []pastRunView{}, MissingNodes: []string{}, OlderNodes: []string{}}
	silent, err := s.askHistory(ctx, name, history.addHost)
	history.MissingNodes = append(history.MissingNodes, silent...)
	slices.Sort(history.OlderNodes)
	slices.SortStableFunc(history.Runs, func(a, b pastRunView) int {
		return cmp.Or(a.Begin.Compare(b.Begin), cmp.Compare(a.Node, b.Node))
	})
	return history, err
}

// showHistory implements `get --history NAME`. The name need not have a value.
func (e *env) showHistory(ctx context.Context, s *session, name string) error {
	if err := rpcauth.CheckEventName(name); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	history, err := s.readHistory(ctx, name)
	if err != nil {
		return err
	}
	if len(history.MissingNodes) > 0 {
		e.warn("the history lacks these silent hosts: " + safeText(strings.Join(history.MissingNodes, ", ")))
	}
	if len(history.OlderNodes) > 0 {
		e.warn("an older version keeps no history on " + safeText(strings.Join(history.OlderNodes, ", ")))
	}
	return e.printResult(history, func(w io.Writer) {
		if len(history.Runs) == 0 {
			fmt.Fprintf(w, "No handler for set:%s has run.\n", name)
			return
		}
		writeTable(w, historyRows(history.Runs))
	})
}

// runGroup holds the runs of one command: a value, an event, or the steps of a rollout.
type runGroup struct {
	latest pastRunView
	nodes  map[string]bool
	kind   string // "set", "event" or "rolling"
}

// isNextStep reports whether a run is a further step of the group's rollout. The history does not mark steps,
// so isNextStep compares the text, the client and the hosts.
func (g *runGroup) isNextStep(run pastRunView) bool {
	before := g.latest
	return before.Kind == "event" && run.Kind == "event" && run.Value == before.Value && run.Client == before.Client &&
		!g.nodes[run.Node] && run.Begin.Sub(cmp.Or(before.End, before.Begin)) < activity.MaxStepPause
}

// groupRuns returns the group for the id of each run. The runs are ordered by time.
func groupRuns(runs []pastRunView) map[string]*runGroup {
	groups, group := make(map[string]*runGroup), new(runGroup)
	for _, run := range runs {
		if known := groups[run.ID]; known != nil {
			group = known
		} else if group.isNextStep(run) {
			group.kind = "rolling"
		} else {
			group = &runGroup{nodes: make(map[string]bool), kind: run.Kind}
		}
		groups[run.ID], group.latest, group.nodes[run.Node] = group, run, true
	}
	return groups
}

// historyRows returns one row for all hosts on which a value, an event or a rollout has had the same result.
func historyRows(runs []pastRunView) [][]string {
	type key struct {
		group  *runGroup
		result string
	}
	groups := groupRuns(runs)
	rows, rowOf := [][]string{{"TIME", "VALUE", "BY", "WITH", "RESULT", "NODES"}}, make(map[key]int)
	var nodes [][]string
	for _, run := range runs {
		result := run.State
		if run.Runs > 1 {
			result += fmt.Sprintf(" %d times", run.Runs)
		}
		if run.Reason != "" {
			result += ": " + run.Reason
		}
		i, isKnown := rowOf[key{groups[run.ID], result}]
		if !isKnown {
			i, nodes = len(nodes), append(nodes, nil)
			rowOf[key{groups[run.ID], result}] = i
			rows = append(rows, []string{
				run.Begin.Format(time.RFC3339), cmp.Or(shortenText(run.Value), "-"),
				safeText(run.Client), groups[run.ID].kind, safeText(result),
			})
		}
		nodes[i] = append(nodes[i], safeText(run.Node))
	}
	for i, names := range nodes {
		slices.Sort(names)
		rows[i+1] = append(rows[i+1], strings.Join(slices.Compact(names), ", "))
	}
	return rows
}
