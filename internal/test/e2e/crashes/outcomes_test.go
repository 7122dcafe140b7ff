package crashes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// outcome is a row of `handlers outcome`.
type outcome struct {
	Node, Verdict                            string
	Waiting, Runs, Failures, Dropped, Missed int
}

// awaitOutcome waits until an event has a final outcome on each host, and the manual allows these outcomes.
func (tr *trial) awaitOutcome(r *request) {
	tr.must(lab.Await(tr.Context(), func(context.Context) error {
		var answer struct{ Hosts []outcome }
		exitCode, stderr := tr.call(&answer, tr.keeper().Name, tr.keeper(), "handlers", "outcome", r.id)
		if len(answer.Hosts) != len(tr.nodes) {
			return fmt.Errorf("%v has the outcomes %+v, want all hosts: %s", r, answer.Hosts, stderr)
		}
		wantCode := 0
		for i, o := range answer.Hosts { // sorted by name, like the nodes
			r.hosts[o.Node].outcome = o
			if err := tr.judgeOutcome(tr.nodes[i], r); err != nil {
				return fmt.Errorf("%v has the outcome %+v: %w", r, o, err)
			}
			if o.Failures+o.Dropped > 0 {
				wantCode = 1
			} else if o.Verdict != "done" {
				wantCode = cmp.Or(wantCode, 5)
			}
		}
		if exitCode != wantCode {
			return lab.MarkFinal(fmt.Errorf("%v has the outcomes %+v with exit code %d, want %d",
				r, answer.Hosts, exitCode, wantCode))
		}
		return nil
	}))
}

// judgeOutcome returns an error unless an event is done on a host, or the test has given a reason for its outcome.
func (tr *trial) judgeOutcome(n *lab.Node, r *request) error {
	record := r.hosts[n.Name]
	o := record.outcome
	switch {
	case o.Waiting > 0:
		return errors.New("want a final outcome")
	case record.stopResult != "":
		return tr.judgeStoppedOutcome(n, r)
	case o.Verdict == "done":
		return nil
	case record.isDone:
		return lab.MarkFinal(errors.New("want done, as a wait has reported"))
	case o.Runs == 0 && r.guest != "": // the eviction came first
		return nil
	case o.Failures > 0 && r.job == valueJob && tr.canBeReplaced(r): // cancelled
		return nil
	case o.Verdict == "restarted" && record.isAtRisk:
		return nil
	case o.Runs > 0:
		return errors.New("want a successful run")
	case o.Dropped > 0 && (r.isInvalid || record.precedesStop || tr.canBeReplaced(r)):
		return nil
	case o.Dropped == 0 && r.hasShortLife:
		return tr.checkMissedIsReported(n, r)
	}
	return errors.New("want a run")
}

// canBeReplaced reports whether docs/reference/events.md lets a later request replace r.
func (tr *trial) canBeReplaced(r *request) bool {
	return (r.canCoalesce || r.job.takesVersion()) && tr.hasReplacingSuccessor(r)
}

// checkMissedIsReported returns an error unless `status` reports an expired event, or a later request has replaced
// it. An outcome is not enough, because a user who did not wait has no reason to look it up.
func (tr *trial) checkMissedIsReported(n *lab.Node, r *request) error {
	if tr.hasReplacingSuccessor(r) {
		return nil
	}
	warnings := tr.listWarnings(n)
	for _, p := range warnings {
		if p.Code == "events-expired" && strings.Contains(p.What, string(r.job)) {
			return nil
		}
		if p.Code == "events-lost" && r.hosts[n.Name].outcome.Missed == 0 { // the host never received the name
			return nil
		}
	}
	return fmt.Errorf("status shows %+v, want the missed event", warnings)
}

// warning is a problem in the output of `status`.
type warning struct {
	Code, What string
	Nodes      []string
}

// listWarnings returns the warnings of an agent about its own host.
func (tr *trial) listWarnings(n *lab.Node) []warning {
	var status struct{ Warnings []warning }
	tr.call(&status, tr.keeper().Name, n, "status")
	return slices.DeleteFunc(status.Warnings, func(p warning) bool {
		return len(p.Nodes) > 0 && !slices.Contains(p.Nodes, n.Name)
	})
}

// awaitValue waits until each host has completed the current value or a later event.
func (tr *trial) awaitValue() {
	tr.must(lab.Await(tr.Context(), func(context.Context) error {
		for _, n := range tr.nodes {
			isApplied := func(r *request) bool {
				return r.job == valueJob && r.number >= tr.value.number && tr.hasEntry(n.Name, endMark, r)
			}
			if !slices.ContainsFunc(tr.requests, isApplied) {
				return fmt.Errorf("%s has completed neither the value %v nor a later event", n.Name, tr.value)
			}
		}
		return nil
	}))
}
