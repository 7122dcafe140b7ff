package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/completion"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/scalar"
)

// hostValueView is the --json form of the state of one host's handlers for a value.
type hostValueView struct {
	Node    string    `json:"node"`
	Value   string    `json:"value"` // input of the latest successful run; empty if none is known
	State   string    `json:"state"`
	Reason  string    `json:"reason,omitempty"`
	NextRun time.Time `json:"next_run,omitzero"`
}

func newGetCmd(e *env) *cobra.Command {
	return &cobra.Command{
		Use:     "get [NAME]",
		Short:   "Show a value and the progress of each host",
		Example: "  secgossip get deploy\n  secgossip get",
		Args:    usageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return explainValueError(e.callAgent(cmd.Context(), e.listValues), "")
			}
			return explainValueError(e.callAgent(cmd.Context(), func(ctx context.Context, s *session) error {
				return e.showValue(ctx, s, args[0])
			}), args[0])
		},
	}
}

func (e *env) listValues(ctx context.Context, s *session) error {
	listed, err := s.ListValues(ctx, new(secgossipv1.ListValuesRequest))
	if err != nil {
		return err
	}
	e.printStrandedValues(listed.GetStranded())
	views, rows := []*valueView{}, [][]string{{"NAME", "VALUE", "SET BY", "SET AT"}}
	for _, v := range listed.GetValues() {
		view := newValueView(v)
		by := safeText(view.SetBy)
		if view.IsRevoked {
			by += " (evicted)"
		}
		views = append(views, view)
		rows = append(rows, []string{safeText(view.Name), safeText(view.Value), by, view.SetAt.UTC().Format(time.RFC3339)})
	}
	return e.printResult(map[string]any{"values": views}, func(w io.Writer) {
		if len(views) == 0 {
			fmt.Fprintln(w, "No values.")
			return
		}
		writeTable(w, rows)
	})
}

func (e *env) showValue(ctx context.Context, s *session, name string) error {
	value, err := s.Get(ctx, name)
	if err != nil {
		return err
	}
	hosts, err := s.Progress(ctx, value)
	if err != nil {
		return err
	}
	view := newValueView(value)
	view.addHosts(hosts)
	if view.IsRevoked {
		e.warn(fmt.Sprintf("client %s was evicted, so no host starts this value any more. If it is right, set it again", safeText(view.SetBy)))
	}
	return e.printResult(view, func(w io.Writer) {
		fmt.Fprintf(w, "%s is %s.\n", safeText(view.Name), view.describe())
		writeTable(w, view.hostRows())
	})
}

// awaitValue waits until no live host is busy with the value, the value is replaced, or the time limit
// has passed. It prints the result.
func (e *env) awaitValue(ctx context.Context, s *session, value *secgossipv1.Value, view *valueView, limit time.Duration) error {
	hosts, err := s.WaitValue(ctx, value, limit)
	isReplaced := errors.Is(err, client.ErrValueReplaced)
	if err != nil && !isReplaced {
		return errors.Join(e.printJSON(view),
			fmt.Errorf("the value is set, but its progress is not known: %w", s.explainCallError(err)))
	}
	view.addHosts(hosts)
	if err := e.printResult(view, func(w io.Writer) { writeTable(w, view.hostRows()) }); err != nil {
		return err
	}
	hasNoHandler := func(h client.HostProgress) (string, bool) { return h.Node, h.State == completion.StateNoHandler }
	isExplained := e.explainMissingHandlers(ctx, s, view.Name, len(hosts), namesWhere(hosts, hasNoHandler))
	if isReplaced {
		return &home.Problem{
			Err:  client.ErrValueReplaced,
			Next: fmt.Sprintf("`secgossip get %s` shows the present value", view.Name),
		}
	}
	return dropHintIf(isExplained, view.progressError())
}

func (v *valueView) addHosts(hosts []client.HostProgress) {
	v.Hosts = new(convertAll(hosts, func(h client.HostProgress) hostValueView {
		return hostValueView{h.Node, string(h.Text), h.State, h.Reason, h.NextRun}
	}))
}

func (v *valueView) hostRows() [][]string {
	rows := [][]string{{"NODE", "VALUE", "STATE"}}
	for _, h := range *v.Hosts {
		state := h.State
		switch {
		case h.Reason != "" && time.Until(h.NextRun) > 0:
			state += fmt.Sprintf(": %s; next run in %s", h.Reason, scalar.FormatDuration(time.Until(h.NextRun).Truncate(time.Second)+time.Second))
		case h.Reason != "":
			state += ": " + h.Reason
		case h.State == completion.StateDone && h.Value == "":
			state += "; a later event failed or had no payload"
		case h.State == completion.StateDone && h.Value != v.Value:
			state += "; an event ran afterwards"
		case h.State == client.StateOff && !v.IsRevoked:
			state += fmt.Sprintf("; runs %s when it returns", v.Value)
		case h.State == client.StateOlder:
			state += ", ignores values"
		}
		rows = append(rows, []string{safeText(h.Node), orDash(h.Value), safeText(state)})
	}
	return rows
}

// progressError returns nil if all hosts with a handler have completed the value, and at least one host has a handler.
// Its exit codes are those of event --wait=done.
func (v *valueView) progressError() error {
	inState := func(states ...string) []string {
		return namesWhere(*v.Hosts, func(h hostValueView) (string, bool) { return safeText(h.Node), slices.Contains(states, h.State) })
	}
	var problems hostProblems
	hasFailed := problems.add("handlers failed on %s", inState(completion.StateFailed, completion.StateNotRun),
		fmt.Sprintf("`secgossip handlers runs --node NAME --event %s` shows their output to a client with the grant monitor. The hosts repeat the run by themselves", v.ID))
	problems.add("handlers are not done on %s", inState(completion.StateRunning, completion.StateStarting, client.StateOtherValue, client.StateNoAnswer),
		fmt.Sprintf("`secgossip get %s` shows their progress; --timeout sets a longer wait", v.Name))
	problems.add("these hosts are off: %s", inState(client.StateOff), "no action needed: a host runs the value when it returns")
	problems.add("an older version ignores values on %s", inState(client.StateOlder), valuesUpgradeHint)
	switch {
	case hasFailed:
		return problems.asError(nil)
	case len(problems.texts) > 0:
		return problems.asError(errUnanswered)
	case len(inState(completion.StateDone)) == 0:
		return &home.Problem{
			Err:  errors.New("the value is set, but no host has a handler for it"),
			Next: fmt.Sprintf("add the filter set:%s to a handler, and reload the agent: the handler then runs for the value", v.Name),
		}
	}
	return nil
}
