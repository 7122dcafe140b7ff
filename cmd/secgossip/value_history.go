package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/activity"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/internal/runs/verdict"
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

	ltime uint64 // zero unless the host reports the Lamport time of the event
}

// historyView is the JSON output of `get --history`.
type historyView struct {
	Name         string        `json:"name"`
	Runs         []pastRunView `json:"history"` // oldest first
	MissingNodes []string      `json:"missing"` // hosts that have not answered
	OlderNodes   []string      `json:"too_old"` // hosts that keep no history
}

func (h *historyView) addHost(node string, progress *secgossipv1.ValueProgress) {
	if progress.GetRollout() == nil && !verdict.LacksValueHandler(progress) {
		h.OlderNodes = append(h.OlderNodes, node)
	}
	for _, run := range progress.GetHistory() {
		view := pastRunView{
			Node: node, ID: run.GetId(), Kind: "set", Value: string(run.GetText()), Client: run.GetPrincipal(),
			Begin: run.GetBegin().AsTime(), Runs: run.GetCount(),
			End: timeOf(run.GetEnd()), State: verdict.OfPastRun(run).State.Word(), Reason: run.GetFailure(),
			ltime: run.GetLtime(),
		}
		if run.GetEvent() {
			view.Kind = "event"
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
	asked, err := question.Ask(ctx, s.sendQuestion, question.Value{Name: name, Detail: question.History})
	for node, answer := range asked.ByHost {
		take(node, answer)
	}
	return asked.Silent, err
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

// findRollouts returns the id of the first step for the id of each step, if a rollout has several steps.
func findRollouts(runs []pastRunView) map[string]string {
	var events []activity.Change
	for _, run := range runs {
		if run.Kind == "event" {
			events = append(events, activity.Change{
				ID: run.ID, Kind: activity.KindValue, Text: run.Value, Client: run.Client, Time: run.Begin,
				LTime: run.ltime,
				Runs:  []activity.Run{{Node: run.Node, ID: run.ID, Begin: run.Begin, End: run.End}},
			})
		}
	}
	firstSteps := make(map[string]string)
	for _, change := range activity.Join(events) {
		for _, run := range change.Runs {
			if run.ID != change.ID {
				firstSteps[run.ID], firstSteps[change.ID] = change.ID, change.ID
			}
		}
	}
	return firstSteps
}

// historyRows returns one row for all hosts on which a value, an event or a rollout has had the same result.
func historyRows(runs []pastRunView) [][]string {
	type key struct{ id, result string }
	firstSteps := findRollouts(runs)
	rows, rowOf := [][]string{{"TIME", "VALUE", "BY", "WITH", "RESULT", "NODES"}}, make(map[key]int)
	var nodes [][]string
	for _, run := range runs {
		if first, isStep := firstSteps[run.ID]; isStep {
			run.ID, run.Kind = first, "rolling"
		}
		result := run.State
		if run.Runs > 1 {
			result += fmt.Sprintf(" %d times", run.Runs)
		}
		if run.Reason != "" {
			result += ": " + run.Reason
		}
		i, isKnown := rowOf[key{run.ID, result}]
		if !isKnown {
			i, nodes = len(nodes), append(nodes, nil)
			rowOf[key{run.ID, result}] = i
			rows = append(rows, []string{
				run.Begin.Format(time.RFC3339), cmp.Or(shortenText(run.Value), "-"),
				safeText(run.Client), run.Kind, safeText(result),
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
