package warning

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/secgossip/secgossip/handler/internal/runlog"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file words the runs that have failed, and the events that one job has refused or skipped.

// maxFailures limits the events in the problems of one job.
const maxFailures = 16

// OfRuns returns the problems of a job for its runs with Run.IsWarning, which must be oldest first. It omits the events
// that OfDropped reports.
func (j Job) OfRuns(runs []runlog.Run) (all []problem.Problem) {
	var failures []runlog.Run
	var payload, hosts, signer, skipped, overflowed *runlog.Run // the latest of each
	overflowCount := 0
	for i, run := range runs {
		_, hasValue := j.Values[run.Event.Name]
		switch {
		case run.Event.IsValue() && run.State != outcome.Done: // the progress of the value reports the failure
		case run.HasRun():
			failures = append(failures, run)
		case run.Refusal == outcome.RefusedPayload:
			payload = &runs[i]
		case run.Refusal == outcome.RefusedHosts:
			hosts = &runs[i]
		case run.Refusal == outcome.RefusedSigner:
			signer = &runs[i]
		case run.IsSkipped && !hasValue:
			skipped = &runs[i]
		case !run.Event.IsEvent():
			overflowed = &runs[i]
			overflowCount += 1 + run.Retries
		}
	}
	if signer != nil {
		reason := "not run: " + signer.Reason
		if signer.Output != nil {
			reason = signer.Output.Error // identifies the client's key
		}
		all = append(all, problem.SignerRefused.New(j.subject(), j.describeEvent(*signer)+" was "+reason))
	}
	for declared, run := range map[*problem.Declaration]*runlog.Run{
		problem.EventSkipped: skipped, problem.PayloadRefused: payload, problem.HostsRefused: hosts,
	} {
		if run != nil {
			all = append(all, declared.New(j.subject(), run.Event.Name, run.Event.EventID()))
		}
	}
	slices.SortFunc(all, func(a, b problem.Problem) int { return cmp.Compare(a.What, b.What) })
	if !j.IsDegraded { // failed runs add no information for a degraded job
		all = append(all, j.describeFailures(failures)...)
	}
	if overflowed != nil {
		droppedAt := formatTime(overflowed.End)
		all = append(all, problem.HandlerDropped.New(j.subject(), overflowCount, droppedAt, j.argument()))
	}
	return all
}

// nameEvent returns the event of a run in filter syntax, with its choice.
func (j Job) nameEvent(run runlog.Run) string {
	name := strings.TrimSuffix(run.Event.KindName()+":"+run.Event.Name, ":")
	if slices.Contains(j.Choices, run.Argument) {
		return name + " " + run.Argument
	}
	return name
}

func (j Job) describeEvent(run runlog.Run) string {
	return j.nameEvent(run) + " at " + formatTime(cmp.Or(run.Begin, run.End))
}

// ending is the way in which a run has left its work undone.
type ending int

const (
	failed ending = iota
	interrupted
	incomplete // the run has succeeded despite a refusal
)

func endingOf(run runlog.Run) ending {
	switch {
	case run.State == outcome.Interrupted:
		return interrupted
	case run.Reason == "":
		return incomplete
	}
	return failed
}

// failure stands for the runs of one event and choice that have ended in the same way.
type failure struct {
	latest       runlog.Run
	event        string
	earlierCount int
}

// groupFailures returns the latest maxFailures groups of runs, oldest first.
func (j Job) groupFailures(runs []runlog.Run) (groups []failure) {
	for _, run := range slices.Backward(runs) {
		event := j.nameEvent(run)
		isAlike := func(f failure) bool { return f.event == event && endingOf(f.latest) == endingOf(run) }
		if i := slices.IndexFunc(groups, isAlike); i >= 0 {
			groups[i].earlierCount++
		} else if len(groups) < maxFailures {
			groups = append(groups, failure{latest: run, event: event})
		}
	}
	slices.Reverse(groups)
	return groups
}

// describeFailures returns one problem for each ending.
func (j Job) describeFailures(runs []runlog.Run) (all []problem.Problem) {
	groups, texts := j.groupFailures(runs), make(map[ending][]string)
	declared, name := problem.HandlerFailedWithoutHistory, j.argument()
	for _, group := range groups {
		run, text := group.latest, j.describeEvent(group.latest)
		if group.earlierCount > 0 {
			text += fmt.Sprintf(" and %d more before it", group.earlierCount)
		}
		if endingOf(run) == failed {
			text += " (" + run.Reason + ")"
		}
		texts[endingOf(run)] = append(texts[endingOf(run)], text)
		switch {
		case endingOf(run) != failed || !run.Event.IsEvent(): // `handlers runs NAME` lists no member events
		case j.Values[run.Event.Name]: // the event may be the step of a rollout
			declared, name = problem.HandlerFailedForValue, run.Event.Name
		case declared != problem.HandlerFailedForValue:
			declared = problem.HandlerFailed
		}
	}
	addProblem := func(declared *problem.Declaration, events []string, name string) {
		list := strings.Join(events, ", ")
		if len(groups) == maxFailures {
			list += "; there may be more"
		}
		if len(events) > 0 {
			all = append(all, declared.New(j.subject(), list, name))
		}
	}
	addProblem(declared, texts[failed], name)
	addProblem(problem.HandlerInterrupted, texts[interrupted], j.argument())
	addProblem(problem.HandlerIncomplete, texts[incomplete], j.argument())
	return all
}
