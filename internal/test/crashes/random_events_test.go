package crashes

import (
	"slices"
	"strings"
	"time"
)

// event holds the facts about a fired event.
type event struct {
	task
	filter         filter
	origin         *host
	firedAt        time.Time // before the command began
	id             string    // empty unless the command has reported that the event was sent
	isRefused      bool      // the command has reported that the event was not sent
	confirmedHosts []string  // hosts that have the event, according to the command

	results    map[*host]string // first report of done or failed
	isVerified map[*host]bool   // by verifyOutcome
	isInStatus map[*host]bool   // `status` has reported the failure
}

// eventReport is the output of `event`.
type eventReport struct {
	ID                 string `json:"event_id"`
	Confirmed, Missing []string
	Hosts              []struct{ Node, State string }
}

// fireEvent fires a random event, and checks the report of the command.
func (w *world) fireEvent(at *host) {
	e := &event{
		task: w.pickTask("event"), filter: w.pickFilter(), origin: at, firedAt: time.Now(),
		results: make(map[*host]string), isVerified: make(map[*host]bool), isInStatus: make(map[*host]bool),
	}
	w.events = append(w.events, e)
	wait := pick(w, nil, []string{"--wait=1s"}, []string{"--wait=done:3s"}, []string{"--wait=done:3s"})
	padding := strings.Repeat("x", pick(w, 0, w.rng.IntN(1000), 10_000))
	flags := slices.Concat(wait, e.filter.flags())
	w.logStep("fire %q at %s with %q and %d more bytes", e.task, at.Name, flags, len(padding))
	var report eventReport
	args := slices.Concat([]string{"event", patientTimeout, "--coalesce=false", "--ttl=1h"}, flags, []string{"work", e.task.String() + " " + padding})
	end, reachable := w.runWithFault(at, &report, args...)
	w.logStep("event printed %+v, exit code %d", report, end.code)
	e.id, e.confirmedHosts = report.ID, report.Confirmed
	e.isRefused = !end.hasReport && end.code == exitFailed && !strings.Contains(end.stderr, "may have been")
	isComplete := end.hasReport && !strings.Contains(end.stderr, "but its result is unknown")
	switch {
	case !end.hasReport && !at.wasDisturbedSince(e.firedAt) && !strings.Contains(end.stderr, "try again"):
		w.failf("event on %s ended with %v, want an event id", at.Name, end)
	case isComplete && wait != nil:
		w.checkTargets("event --wait", at, e.filter, report.Confirmed, report.Missing)
		w.checkReachable("event --wait", at, reachable, report.Confirmed)
		if strings.Contains(wait[0], "done") {
			w.checkDone(e, report, end)
		} else {
			w.checkExitCode("event --wait", end, exitCodeOfTargets(len(report.Confirmed), len(report.Missing)), report)
		}
	}
}

// checkDone checks the result of each host, and the exit code, of `event --wait=done`.
func (w *world) checkDone(e *event, report eventReport, end exit) {
	var names []string
	count := make(map[string]int)
	for _, result := range report.Hosts {
		names = append(names, result.Node)
		count[result.State]++
		if h := w.byName[result.Node]; slices.Contains(w.hosts, h) {
			w.checkResult("event --wait=done", e, h, result.State, e.isFor(h))
		}
	}
	w.checkTargets("event --wait=done", e.origin, e.filter, names)
	want := silentIf(len(names) - count[stateDone] - count[stateNoHandler])
	if count[stateFailed]+count[stateNotRun] > 0 || count[stateNoHandler] == len(names) {
		want = exitFailed
	}
	w.checkExitCode("event --wait=done", end, want, report)
}

// isFor reports whether the filter of the event has selected a host all the time since the event was fired.
func (e *event) isFor(h *host) bool {
	always, _ := e.filter.matchVersions(h, h.tagsSince(e.firedAt))
	return always && h.createdAt.Before(e.firedAt)
}
