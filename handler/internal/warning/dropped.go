package warning

import (
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/handler/internal/runlog"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file words the events that did not run, or ran late. Their problems concern the whole host.

// cause is the reason why events did not run.
type cause struct {
	state  outcome.State
	reason string
}

// droppedEvents holds the events that did not run for one cause.
type droppedEvents struct {
	cause
	latest []*runlog.Record // for each name, newest first
	counts map[string]int   // by name
	isSeen map[string]bool  // by id, because an event may have several jobs
}

// OfDropped returns one warning for each cause why user events did not run. runs must have Run.IsWarning, and be oldest
// first.
func OfDropped(runs []runlog.Run) (all []problem.Problem) {
	var groups []*droppedEvents
	for _, run := range slices.Backward(runs) {
		isRefused := run.Refusal != "" && run.Refusal != outcome.RefusedQueue
		if !run.IsUndone || !run.Event.IsEvent() || run.HasRun() || isRefused {
			continue
		}
		found := cause{run.State, run.Reason}
		i := slices.IndexFunc(groups, func(group *droppedEvents) bool { return group.cause == found })
		if i < 0 {
			i = len(groups)
			groups = append(groups, &droppedEvents{cause: found, counts: map[string]int{}, isSeen: map[string]bool{}})
		}
		groups[i].addEvent(run.Event)
	}
	for _, group := range slices.Backward(groups) {
		all = append(all, group.wordProblem())
	}
	return all
}

func (d *droppedEvents) addEvent(e *runlog.Record) {
	if d.isSeen[e.ID] {
		return
	}
	d.isSeen[e.ID] = true
	if d.counts[e.Name] == 0 {
		d.latest = append(d.latest, e)
	}
	d.counts[e.Name]++
}

func (d *droppedEvents) wordProblem() problem.Problem {
	var texts []string
	for _, e := range d.latest {
		text := fmt.Sprintf("by %s at %s", e.Client, scalar.FormatDate(time.UnixMilli(int64(e.LTime))))
		if count := d.counts[e.Name]; count > 1 {
			texts = append(texts, fmt.Sprintf("%d of %s, the last %s", count, e.Name, text))
		} else {
			texts = append(texts, e.Name+" "+text)
		}
	}
	name := "NAME"
	if len(d.latest) == 1 {
		name = d.latest[0].Name
	}
	declared := problem.EventsDropped
	switch d.state {
	case outcome.Expired:
		declared = problem.JobEventsExpired
	case outcome.Dropped:
		declared = problem.QueueOverflowed
	}
	return declared.New(formatEventCount(len(d.isSeen)), scalar.JoinAtMost(texts, "; ", maxListedNames), name, d.reason)
}

const (
	// lateWarningLife is how long a late run is a warning. No command can dismiss it, so it then becomes advice.
	lateWarningLife = 2 * time.Hour

	// lateAdviceLife is how long a late run is reported at all.
	lateAdviceLife = 24 * time.Hour

	// maxLateEvents limits the problems about late runs.
	maxLateEvents = 16
)

// OfLateRuns returns a problem for each late event that was the last to run under its name.
func OfLateRuns(runs []runlog.Run, now time.Time) (all []problem.Problem) {
	isListed := make(map[string]bool)
	for _, run := range slices.Backward(runs) {
		age := now.Sub(time.UnixMilli(run.End)).Abs()
		if isListed[run.Event.Name] || age >= lateAdviceLife || len(all) == maxLateEvents {
			continue
		}
		isListed[run.Event.Name] = true
		found := problem.EventLate.New(run.Event.Name, run.Event.EventID())
		if age >= lateWarningLife {
			found.Severity = problem.Advice
		}
		all = append(all, found)
	}
	return all
}
