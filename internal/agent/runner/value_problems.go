package runner

import (
	"slices"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

// This file words the problems of values. Other hosts show them too, so they do not contain the text of a value.

// listProblems returns the problems of all jobs and values.
func (r *Runner) listProblems() (all []link.Problem) {
	var found []problem.Problem
	var unfitValues []string
	for _, value := range r.listValueStates() {
		if r.isUnfitForRollback(value) {
			unfitValues = append(unfitValues, value.event.Name)
		}
		if p, exists := r.findValueProblem(value); exists {
			found = append(found, p)
		}
	}
	found = append(r.engine.Problems(unfitValues), found...)
	for _, p := range found[:min(len(found), link.MaxList)] {
		all = append(all, link.NewProblem(p))
	}
	return all
}

// findValueProblem returns the problem of a value that this host has not applied, and reports whether there is one.
func (r *Runner) findValueProblem(value valueState) (_ problem.Problem, exists bool) {
	name, reason := value.event.Name, value.progress.GetReason()
	stored := &secgossipv1.Value{Id: value.event.EventID, Text: value.event.Payload}
	switch host := verdict.OfValue(value.progress, stored); host.State {
	case verdict.Failed, verdict.Retrying:
		return problem.ValueFailed.New(name, reason), true
	case verdict.Overtaken:
		return problem.ValueOvertaken.New(name), true
	case verdict.Refused:
		return problem.ValueNotRun.New(name, reason), true
	case verdict.Starting:
		return problem.ValueStarting.New(name), true
	case verdict.Running, verdict.Queued:
		return problem.ValueRunning.New(name), true
	case verdict.Replaced:
		return problem.ValueReplaced.New(name), true
	case verdict.Spoiled:
		declared := problem.ValueSpoiled
		if r.isUnfitForRollback(value) {
			declared = problem.ValueBroken
		}
		return declared.New(name, host.Reason), host.Text != "" && !r.hasFailureWarning(name)
	}
	return problem.Problem{}, false
}

// isUnfitForRollback reports whether the latest run for a name has failed, and so has the stored text itself.
func (r *Runner) isUnfitForRollback(value valueState) bool {
	if value.progress.GetFailure() == "" { // no warning suggests a rollback
		return false
	}
	report := &secgossipv1.RunReport{Name: value.event.Name, Value: value.progress}
	addRuns(report, r.engine.Runs(handler.RunFilter{Name: value.event.Name}), reader{})
	return verdict.HasTextFailed(report, value.event.Payload, &secgossipv1.Value{Text: value.event.Payload})
}

// hasFailureWarning reports whether the engine warns of a failed event with the name of a value. That warning has the
// same advice.
func (r *Runner) hasFailureWarning(name string) bool {
	return slices.ContainsFunc(r.engine.Runs(handler.RunFilter{Name: name}).Runs, func(run handler.Run) bool {
		return run.IsWarning && run.IsUndone && run.IsInHistory && run.State == outcome.Failed && !run.IsTimedOut
	})
}
