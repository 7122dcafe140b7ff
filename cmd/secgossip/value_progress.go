package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/reconcile"
)

// awaitValue waits until no live host is busy with the value, the value is replaced, or the time limit
// has passed. It prints the result.
func (e *env) awaitValue(
	ctx context.Context, s *session, value *secgossipv1.Value, view *valueView, limit time.Duration,
) error {
	output := e.newRunPrinter(s, view.Name)
	stopOutput := output.follow(ctx, view.ID)
	deadline := time.Now().Add(limit)
	hosts, err := s.WaitValue(ctx, value, limit)
	// On the host socket, follow a replaced value, because a deploy may happen while the host boots.
	for s.operator == nil && errors.Is(err, client.ErrValueReplaced) && time.Now().Before(deadline) {
		if value, _ = s.Get(ctx, view.Name); value == nil {
			break
		}
		*view = *newValueView(value)
		e.printText("%s is now %s.", safeText(view.Name), view.describe())
		hosts, err = s.WaitValue(ctx, value, time.Until(deadline))
	}
	stopOutput()
	isReplaced := errors.Is(err, client.ErrValueReplaced)
	if err != nil && !isReplaced {
		return errors.Join(e.printJSON(view), problem.New(
			fmt.Errorf("the value is set, but its progress is not known: %w", s.explainStreamEnd(err)),
			"when the agent answers again, {} resumes the wait", problem.Here("secgossip get --wait {1}", view.Name)))
	}
	output.printRuns(ctx, convertAll(hosts, func(h client.HostProgress) hostRun {
		return hostRun{h.Node, h.ValueID, h.State, !h.MayHaveNotes}
	}))
	view.addHosts(hosts)
	if err := e.printResult(view, func(w io.Writer) { writeTable(w, view.hostRows()) }); err != nil {
		return err
	}
	e.noteVanishedHosts(ctx, s, view.Name)
	hasNoHandler := func(h client.HostProgress) (string, bool) { return h.Node, h.State == reconcile.StateNoHandler }
	isExplained := s.operator != nil && // the explanation needs a query
		e.explainMissingHandlers(ctx, s, view.Name, len(hosts), namesWhere(hosts, hasNoHandler))
	if isReplaced {
		return problem.New(client.ErrValueReplaced, "{} shows the present value",
			problem.Here("secgossip get {1}", view.Name))
	}
	runID := view.ID
	hasFailed := func(h client.HostProgress) bool { return h.State == reconcile.StateFailed }
	if i := slices.IndexFunc(hosts, hasFailed); i >= 0 {
		runID = hosts[i].ValueID // another job may have set the same text
	}
	return dropHintIf(isExplained, view.progressError(runID))
}

// progressError returns nil if all hosts with a handler have completed the value, and at least one host has a handler.
// Its exit codes are those of event --wait=done. runID is the event id of the failed runs.
func (v *valueView) progressError(runID string) error {
	inState := func(states ...string) []string {
		return namesWhere(*v.Hosts, func(h hostValueView) (string, bool) {
			return safeText(h.Node), slices.Contains(states, h.State)
		})
	}
	var problems hostProblems
	hasFailed := problems.add("handlers failed on %s", inState(reconcile.StateFailed),
		"{} shows their output to a client with the grant monitor. The hosts repeat the run by themselves",
		problem.Here("secgossip handlers runs --node NAME --event {1}", safeText(runID)))
	hasFailed = problems.add("handlers do not run for the value on %s", inState(reconcile.StateNotRun),
		"if the value is right, set it again: {}", problem.Here(v.setCommand("--wait"))) || hasFailed
	problems.add("handlers are not done on %s",
		inState(reconcile.StateRunning, reconcile.StateStarting, client.StateOtherValue, client.StateNoAnswer),
		"{} resumes the wait; --timeout sets a longer wait", problem.Here("secgossip get --wait {1}", v.Name))
	problems.add("these hosts are off: %s",
		inState(client.StateOff), "no action needed: a host runs the value when it returns")
	problems.add("an older version ignores values on %s", inState(client.StateOlder), "{}", valuesUpgradeHint)
	switch {
	case hasFailed:
		return problems.asError(nil)
	case len(problems.texts) > 0:
		return problems.asError(errUnanswered)
	case len(inState(reconcile.StateDone)) == 0:
		return problem.New(errors.New("the value is set, but no host has a handler for it"),
			"add the filter set:{} to a handler, and reload the agent: the handler then runs for the value", v.Name)
	}
	return nil
}
