package runner

import (
	"context"
	"slices"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

// This file describes the jobs of a name, for values and for rollouts.

// reportProgress answers link.ProgressRequest.
func (r *Runner) reportProgress(_ context.Context, m *link.ProgressRequest) (*secgossipv1.RunReport, error) {
	report := &secgossipv1.RunReport{Name: m.Name, Value: r.describeValue(m.Name, m.Latest)}
	addUnusedFiles(report.Value, r.listUnusedFiles())
	addRuns(report, r.engine.Runs(handler.RunFilter{Name: m.Name}), reader{})
	return report, nil
}

// describeValue returns the state of the handlers for a name.
func (r *Runner) describeValue(name string, latest link.LatestEvent) *secgossipv1.ValueProgress {
	r.folder.awaitUpdate()
	progress := &secgossipv1.ValueProgress{Name: name}
	for _, listed := range r.listValueProgress() {
		if listed.GetName() == name {
			progress = listed
		}
	}
	var specs []handler.Spec
	for _, s := range r.engine.Stats() {
		specs = append(specs, s.Spec)
	}
	progress.Rollout = collectRolloutFacts(name, specs, latest)
	progress.SimilarName = findSimilarName(name, specs)
	if progress.GetState() == "" && !progress.Rollout.GetHasValueHandler() { // the value has not arrived yet
		progress.State = verdict.WordNoHandler
	}
	return progress
}

// collectRolloutFacts describes the handlers of a name.
func collectRolloutFacts(name string, specs []handler.Spec, latest link.LatestEvent) *secgossipv1.RolloutFacts {
	facts := &secgossipv1.RolloutFacts{HasEventHandler: new(false)}
	for _, spec := range specs {
		matchesEvent := spec.Matches(handler.Event{Kind: handler.KindUser, Name: name})
		matchesValue := spec.Matches(handler.Event{Kind: handler.KindValue, Name: name})
		if matchesEvent {
			facts.HasEventHandler = new(true)
		}
		if matchesEvent && settings.IsAction(spec) {
			facts.StartsAction = new(true)
		}
		if matchesValue {
			facts.HasValueHandler = true
			facts.LacksEventFilter = facts.LacksEventFilter || !matchesEvent
		}
		if matchesValue || spec.TakesVersionFrom(name) {
			facts.EventLtime = latest.LTime
			facts.EventText = latest.Text
		}
	}
	return facts
}

// findSimilarName returns the name of another event or value that has a handler and resembles name, or "".
func findSimilarName(name string, specs []handler.Spec) string {
	var otherNames []string
	for _, spec := range specs {
		for _, filter := range spec.Filters {
			if (filter.Kind == handler.KindUser || filter.Kind == handler.KindValue) && filter.Name != name {
				otherNames = append(otherNames, filter.Name)
			}
		}
	}
	return scalar.NearestWord(name, otherNames)
}

// hasNoNotes reports whether the latest runs for a value have ended without notes and without a failure.
func (r *Runner) hasNoNotes(value *secgossipv1.ValueProgress) bool {
	return !slices.ContainsFunc(r.listLatestOutputs(value.GetName(), false), func(run handler.Run) bool {
		return run.Event.EventID() == value.GetId() && (run.Output.IsIncomplete || !run.Output.IsDone())
	})
}
