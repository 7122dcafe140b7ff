package crashes

import (
	"fmt"
	"slices"
)

// recentEvents is the number of the latest events whose outcomes are checked again at random.
const recentEvents = 8

// Further states of an event on a host, in the words of `event --wait=done`.
const (
	stateRunning   = "running"
	stateRestarted = "restarted"
	stateNotRun    = "not run"
	stateNoHandler = "no handler"
)

// hostOutcome is an entry in the output of `handlers outcome`.
type hostOutcome struct {
	Node                                              string
	Waiting, Runs, Failures, Dropped, Removed, Missed int
}

func (o hostOutcome) state() string {
	switch {
	case o.Waiting > 0:
		return stateRunning
	case o.Failures > 0:
		return stateFailed
	case o.Missed > 0 && o.Runs > 0:
		return stateRestarted
	case o.Dropped+o.Removed+o.Missed > 0:
		return stateNotRun
	case o.Runs == 0:
		return stateNoHandler
	}
	return stateDone
}

// checkResult checks the reported state of an event on a host. hasHandler is true if the host must not report "no handler".
func (w *world) checkResult(command string, e *event, h *host, state string, hasHandler bool) {
	w.Helper()
	fact := w.readRuns(h).states[e.key]
	canForget := h.lastLoss.After(e.firedAt)
	isExcused := h.wasDisturbedSince(e.firedAt)
	var isTrue bool
	switch state {
	case stateDone:
		isTrue = fact == stateDone
	case stateFailed:
		isTrue = fact == stateFailed || isExcused
	case stateRestarted:
		isTrue = isExcused
	case stateNotRun:
		isTrue = fact == "" && (isExcused || !e.isFor(h)) || canForget
	case stateNoHandler:
		isTrue = !hasHandler || canForget
	default:
		isTrue = true // the other states claim no result
	}
	if !isTrue {
		w.failf(command+" reports \""+state+"\" for %s on %s, and the handler has written %q", e.key, h.Name, fact)
	} else if before := e.results[h]; before != "" && before != state && !canForget {
		w.failf(command+" reports %q for %s on %s, and has reported %q before", state, e.key, h.Name, before)
	}
	if state == stateDone || state == stateFailed {
		e.results[h] = state
	}
}

// checkOutcome runs `handlers outcome`, checks the report, and returns the state of each host that has answered.
func (w *world) checkOutcome(at *host, e *event) map[*host]string {
	if e.id == "" {
		return nil
	}
	hasBegun := make(map[*host]bool)
	for _, h := range w.hosts {
		hasBegun[h] = w.readRuns(h).states[e.key] != ""
	}
	var report struct {
		Hosts   []hostOutcome
		Missing []string
	}
	end := w.runCommand(at, &report, "handlers", "outcome", "--timeout=1s", e.id)
	if !end.hasReport {
		return nil // the command may time out; its timeout is short, because disconnected hosts never answer
	}
	states := make(map[*host]string)
	var names []string
	waiting, failures := 0, 0
	for _, o := range report.Hosts {
		names = append(names, o.Node)
		waiting, failures = waiting+o.Waiting, failures+o.Failures+o.Dropped+o.Removed+o.Missed
		if h := w.byName[o.Node]; slices.Contains(w.hosts, h) {
			states[h] = o.state()
			w.checkResult("handlers outcome", e, h, o.state(), hasBegun[h])
		}
		if o.Runs > 1 {
			w.failf("handlers outcome reports %d runs of %s on %s, want at most 1", o.Runs, e.key, o.Node)
		}
	}
	w.checkTargets("handlers outcome", at, filter{}, names, report.Missing)
	w.checkReachable("handlers outcome", at, w.addReachable(reach{}, at), names)
	want := silentIf(waiting + len(report.Missing))
	if failures > 0 {
		want = exitFailed
	}
	w.checkExitCode("handlers outcome", end, want, report)
	return states
}

// verifyOutcome returns an error until each host that can have an event has run it, or reports why it has not.
func (w *world) verifyOutcome(e *event) error {
	for _, h := range w.hostsWhere((*host).IsRunning) {
		canHave := slices.Contains(e.confirmedHosts, h.Name) || !e.origin.eviction.isBegun && h.canReach(e.origin)
		if e.id == "" || e.isVerified[h] || !canHave || !e.isFor(h) || h.isFull {
			continue
		}
		state, fact := w.checkOutcome(h, e)[h], w.readRuns(h).states[e.key]
		isForgotten := h.lastLoss.After(e.firedAt) && fact != ""
		// If the agent stops between the end of a run and its record, it reports "running" until the event expires.
		isUnrecorded := h.lastStop.After(e.firedAt) && (fact == stateDone || fact == stateFailed)
		if !isForgotten && (state == "" || state == stateRunning && !isUnrecorded || state == stateNoHandler && fact == "") {
			return fmt.Errorf("handlers outcome reports %q for %s on %s, and the handler has written %q; want a result", state, e.key, h.Name, fact)
		}
		e.isVerified[h] = true
	}
	return nil
}
