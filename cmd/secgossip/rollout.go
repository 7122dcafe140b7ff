package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/rpcauth"
)

// stepView is the JSON output for the step of one host in a rollout. It is empty for a host without a step.
type stepView struct {
	EventID string  `json:"event_id,omitempty"`
	Seconds float64 `json:"seconds,omitempty"`
}

func newStepView(h client.RolloutHost) stepView {
	return stepView{h.EventID, h.Duration.Round(time.Millisecond).Seconds()}
}

// rolledEventView is the JSON output of `event --rolling`.
type rolledEventView struct {
	IsStopped bool             `json:"stopped"`
	Hosts     []rolledHostView `json:"hosts"`
}

type rolledHostView struct {
	client.HostResult
	stepView
}

// stoppedValueView is the JSON output of `set --rolling` if the value was not stored.
type stoppedValueView struct {
	Name      string          `json:"name"`
	Value     string          `json:"value"`
	IsStopped bool            `json:"stopped"`
	Present   *valueView      `json:"present,omitempty"`
	Hosts     []hostValueView `json:"hosts"`
}

// addRollingFlag adds the flag --rolling. The result is zero without the flag.
func addRollingFlag(cmd *cobra.Command) *int {
	return cmd.Flags().Int("rolling", 0, "run the handlers on `N` hosts at a time, and stop at the first failure")
}

// checkRollingFlag returns a usage error if --rolling has a wrong number.
func checkRollingFlag(cmd *cobra.Command, hosts int) error {
	if cmd.Flags().Changed("rolling") && (hosts < 1 || hosts > rpcauth.MaxEventNodes) {
		return fmt.Errorf("%w: --rolling %d: want 1 to %d hosts", errUsage, hosts, rpcauth.MaxEventNodes)
	}
	return nil
}

// rolloutOptions returns options that print the result and output of each host when it finishes. Call finish
// after the rollout. finish returns the hosts whose failed runs were printed.
func (e *env) rolloutOptions(
	ctx context.Context, s *session, name string, hosts int, limit time.Duration,
) (options client.RolloutOptions, finish func(client.Rollout) (printedNodes []string)) {
	output := e.newRunPrinter(s, name)
	stopOutput := output.follow(ctx, "")
	runOf := func(h client.RolloutHost) hostRun { return hostRun{node: h.Node, id: h.EventID, state: h.State} }
	finish = func(r client.Rollout) []string {
		stopOutput()
		runs := convertAll(r.Hosts, runOf)
		output.printRuns(ctx, slices.DeleteFunc(runs, func(run hostRun) bool { return !run.mayBeActive() }))
		output.mu.Lock()
		defer output.mu.Unlock()
		return namesWhere(r.Hosts, func(h client.RolloutHost) (string, bool) {
			return h.Node, output.hasPrintedFailure(h.Node)
		})
	}
	return client.RolloutOptions{Hosts: hosts, Limit: limit, OnChange: func(h client.RolloutHost) {
		e.recordChange("the rollout of %s has begun, and starts no further step", name)
		run := runOf(h)
		if output.noteRun(run); !run.mayBeActive() && h.State != client.StateWaiting {
			output.print(fmt.Sprintf("%s  %-6s %4.1f s", safeText(h.Node), h.State, h.Duration.Seconds()))
			output.printRuns(ctx, []hostRun{run})
		}
	}}, finish
}

func hasSteps(r client.Rollout) bool {
	return slices.ContainsFunc(r.Hosts, func(h client.RolloutHost) bool { return h.EventID != "" })
}

// fireRolling runs `event --rolling`.
func (e *env) fireRolling(ctx context.Context, s *session, req rpcauth.EventRequest,
	hosts int, limit time.Duration,
) error {
	s.warnOfNoTarget(ctx, e, req.Nodes, req.Tags)
	options, finish := e.rolloutOptions(ctx, s, req.Name, hosts, limit)
	rollout, err := s.FireRolling(ctx, req, options)
	printedNodes := finish(rollout)
	if err != nil && !hasSteps(rollout) && !errors.Is(err, client.ErrRolloutStopped) {
		return s.explainCallError(err)
	}
	view, results := rolledEventView{IsStopped: err != nil, Hosts: []rolledHostView{}}, []client.HostResult(nil)
	for _, h := range rollout.Hosts {
		view.Hosts = append(view.Hosts, rolledHostView{h.HostResult, newStepView(h)})
		results = append(results, h.HostResult)
	}
	if err := e.printResult(view, func(w io.Writer) { writeTable(w, resultRows(results)) }); err != nil {
		return err
	}
	if len(req.Nodes) == 0 {
		e.noteVanishedHosts(ctx, s, req.Name)
	}
	off := namesWhere(results, func(h client.HostResult) (string, bool) { return h.Node, h.State == client.StateOff })
	switch {
	case errors.Is(err, client.ErrRolloutStopped):
		next := append(stepHints(rollout, printedNodes, "--wait=done:20m"), problem.Do(
			"the other hosts keep their state"))
		return problem.New(err, "{}", problem.Join("\n", next...))
	case err != nil:
		return fmt.Errorf("the rollout is incomplete: %w", s.explainStreamEnd(err))
	case len(results) == 0:
		return noTargetError()
	case len(off) > 0:
		return silentNodesError(off, "these hosts are off and get no event; fire it with --node when they are back")
	}
	return resultError("", results)
}

// stepHints returns advice for the hosts that have stopped a rollout. longerWait is the flag that extends a step.
func stepHints(r client.Rollout, printedNodes []string, longerWait string) (hints []problem.Fix) {
	for _, h := range r.Hosts {
		switch h.State {
		case client.StateFailed:
			if !slices.Contains(printedNodes, h.Node) {
				hints = append(hints, problem.Do("on that host, {} shows the output",
					problem.OnOther("secgossip handlers runs --event {1}", h.EventID)))
			}
		case client.StateRunning:
			hints = append(hints, problem.Do(
				"the run goes on, unless its host has failed; if it needs more time, use {}", longerWait))
		case client.StateNotReceived:
			hints = append(hints, problem.Do("a host that is back before the event of its step expires runs it then"))
		}
	}
	return slices.CompactFunc(hints, problem.Fix.Equal)
}

// setRolling runs `set --rolling`.
func (e *env) setRolling(ctx context.Context, s *session, req rpcauth.ValueRequest,
	hosts int, limit time.Duration,
) error {
	options, finish := e.rolloutOptions(ctx, s, req.Name, hosts, limit)
	rollout, err := s.SetRolling(ctx, req.Name, req.Text, options)
	printedNodes := finish(rollout)
	if err != nil {
		if hasSteps(rollout) || errors.Is(err, client.ErrRolloutStopped) {
			if err := e.printStoppedRollout(ctx, s, req, rollout); err != nil {
				return err
			}
		}
		return explainStoppedRollout(s.explainStreamEnd(err), req, rollout, printedNodes)
	}
	e.recordChange("the value of %s was changed", req.Name)
	older := namesWhere(rollout.Hosts, func(h client.RolloutHost) (string, bool) { return safeText(h.Node), h.IsOlder })
	if len(older) > 0 {
		e.warn(fmt.Sprintf("an older version runs the handlers again for the value on %s; upgrade it there",
			strings.Join(older, ", ")))
	}
	view := newValueView(rollout.Value)
	view.ReplacedValue, view.steps = newValueView(rollout.ReplacedValue), rollout.Hosts
	e.printText("%s", view.summary())
	return e.awaitValue(ctx, s, rollout.Value, view, limit)
}

// printStoppedRollout prints for each host the text that it runs, and its state in the rollout.
func (e *env) printStoppedRollout(ctx context.Context, s *session, req rpcauth.ValueRequest, r client.Rollout) error {
	view := stoppedValueView{Name: req.Name, Value: string(req.Text), IsStopped: true, Present: newValueView(r.Value)}
	reports, _ := s.Progress(ctx, cmp.Or(r.Value, &secgossipv1.Value{Name: req.Name})) // optional details
	for _, h := range r.Hosts {
		host := hostValueView{Node: h.Node}
		if i := slices.IndexFunc(reports, func(p client.HostProgress) bool { return p.Node == h.Node }); i >= 0 {
			p := reports[i]
			host.Value, host.Failure, host.FailedValue = string(p.Text), p.Failure, string(p.FailedText)
		}
		host.State, host.stepView = h.State, newStepView(h)
		if h.State == client.StateFailed && host.FailedValue == view.Value {
			host.Reason = host.Failure
		}
		view.Hosts = append(view.Hosts, host)
	}
	return e.printResult(view, func(w io.Writer) {
		writeTable(w, hostTable(view.Hosts, func(h hostValueView) string { return h.describeState(view.Value) }))
	})
}

// explainStoppedRollout adds the current value and a rollback command to an error of SetRolling.
func explainStoppedRollout(err error, req rpcauth.ValueRequest, r client.Rollout, printedNodes []string) error {
	if !errors.Is(err, client.ErrRolloutStopped) {
		return explainValueError(err, req.Name)
	}
	next := stepHints(r, printedNodes, "--timeout 20m")
	present := newValueView(r.Value)
	if present == nil {
		next = append(next, problem.Do("to go back, run {}",
			problem.Here("secgossip set --wait {1} EARLIER-TEXT", req.Name)))
		return problem.New(fmt.Errorf("%w; %s has no value", err, req.Name), "{}", problem.Join("\n", next...))
	}
	verb := "is still"
	if errors.Is(err, client.ErrRolloutOvertaken) {
		verb, next = "is", []problem.Fix{problem.Do("{} checks that all hosts run it",
			problem.Here("secgossip get --wait {1}", req.Name))}
	} else {
		next = append(next, problem.Do("to go back, run {}", problem.Here(present.setCommand("--wait"))))
	}
	return problem.New(fmt.Errorf("%w; %s %s %s", err, req.Name, verb, safeText(present.Value)),
		"{}", problem.Join("\n", next...))
}
