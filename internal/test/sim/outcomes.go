//go:build linux

package sim

import (
	"fmt"
	"slices"
	"time"
)

// Further states of an event on a host, in the words of `event --wait=done`.
const (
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

// finalState is a state that a command has reported, and that cannot change.
type finalState struct {
	state string
	at    time.Time
}

// statesOn returns the state of each handler of the event on a host.
func (e *event) statesOn(h *host) (states []string) {
	for _, program := range (settings{}).programsFor(e.name) {
		states = append(states, h.stateOf(runKey{program, e.number}))
	}
	return states
}

func (e *event) hasBegunOn(h *host) bool { return slices.Max(e.statesOn(h)) != "" }

// checkResult checks the reported state of an event on a host. If hasHandler is true, "no handler" is a false report.
func (w *world) checkResult(command string, e *event, h *host, state string, hasHandler bool, r result) {
	facts := e.statesOn(h)
	canForget := h.hadTrouble(lostState|wrongClock|weeksPass, e.firedAt) || w.hadTrouble(wrongClock, e.firedAt)
	isExcused := canForget || h.hadTrouble(down|fullDisk, e.firedAt) || e.client.eviction != nil
	isTrue := true // the other states claim no result
	switch state {
	case stateDone:
		isTrue = !slices.ContainsFunc(facts, func(fact string) bool { return fact != stateDone }) || canForget
	case stateFailed:
		isTrue = slices.Contains(facts, stateFailed) || isExcused
	case stateRestarted:
		isTrue = isExcused
	case stateNotRun:
		isTrue = slices.Contains(facts, "") && (isExcused || !e.isFor(h) || e.name == "ship") || canForget
	case stateNoHandler:
		isTrue = !hasHandler || canForget
	}
	before := e.results[h]
	switch {
	case !isTrue:
		w.failf(fmt.Sprintf("%q is true",
			state), "%s reports that for %d on %s, and the runs are %q", command, e.number, h.name, facts)
	case before.state != "" && before.at.Before(r.begunAt) && before.state != state && !canForget && e.name != "again":
		w.failf("results last", "%s reports %q for %d on %s, after %q", command, state, e.number, h.name, before.state)
	case state == stateDone || state == stateFailed:
		e.results[h] = finalState{state, time.Now()}
	}
}

// askRandomOutcome asks for the outcome of one of the latest events.
func (s *step) askRandomOutcome() {
	const recent = 8
	if len(s.events) > 0 {
		at, e := s.pickAgent(), pick(s, s.events[max(0, len(s.events)-recent):]...)
		s.sayf("admin at %s: handlers outcome for %d", at.name, e.number)
		s.askOutcome(at, e)
	}
}

// askOutcome runs `handlers outcome`, checks the report, and returns the state of each host that has answered.
func (w *world) askOutcome(at *host, e *event) map[*host]string {
	if e.id == "" {
		return nil
	}
	handling := w.membersWhere(func(h *host) bool {
		return e.hasBegunOn(h) || slices.Contains(e.confirmed, h.name) && e.isFor(h) && !h.hadTrouble(down, e.firedAt)
	})
	var report struct {
		Hosts   []hostOutcome
		Missing []string
	}
	r := w.askAgent(at, "handlers", "outcome", e.id)
	if !r.decodeJSON(&report) {
		return nil
	}
	states := make(map[*host]string)
	var names []string
	waiting, failures := 0, 0
	for _, o := range report.Hosts {
		names = append(names, o.Node)
		waiting, failures = waiting+o.Waiting, failures+o.Failures+o.Dropped+o.Removed+o.Missed
		if h := w.findHost(o.Node); h != nil && h.isMember() {
			states[h] = o.state()
			w.checkResult("handlers outcome", e, h, o.state(), slices.Contains(handling, h), r)
		}
		if o.Runs > len(e.statesOn(at)) && e.name != "again" && !w.hadTrouble(wrongClock, e.firedAt) {
			w.failf("outcomes count each run once", "handlers outcome for %d: %v", e.number, r)
		}
	}
	w.checkTargets("handlers outcome", at, filter{}, r, names, report.Missing)
	w.checkReachable("handlers outcome", at, r, names)
	want := silentIf(waiting + len(report.Missing))
	if failures > 0 {
		want = exitFailed
	}
	w.checkExitCode("handlers outcome", r, want)
	return states
}

// isDueOn reports whether a host must run the event.
func (e *event) isDueOn(h *host) bool {
	w := h.world
	isOriginLost := e.origin.eviction != nil || e.origin.hadTrouble(wiped, e.firedAt)
	isCoalesced := e.name == "ship" && slices.ContainsFunc(h.started, func(r *run) bool {
		return r.program == "ship" && r.startedAt.After(e.firedAt.Add(-2*maxSkew))
	})
	return e.id != "" && e.isFor(h) && e.client.eviction == nil && !isCoalesced &&
		(!isOriginLost || slices.Contains(e.confirmed, h.name)) && !w.hadTrouble(wrongClock|weeksPass, e.firedAt)
}

// verifyEvents returns an error until each reachable host has run each accepted event. A crash may prevent or interrupt
// the run of a handler that is not idempotent. `handlers outcome` must then report that.
func (w *world) verifyEvents() error {
	for _, e := range w.events {
		for _, h := range w.members {
			facts := e.statesOn(h)
			isOpen := slices.Contains(facts, "") || slices.Contains(facts, stateRunning)
			if !isOpen || !e.isDueOn(h) || !h.canReach(e.origin) && e.origin.isMember() || h.hasTrouble(down|fullDisk) {
				continue
			}
			state := "nothing"
			mustRepeat := e.name == "again" && len(h.runs[runKey{e.name, e.number}]) < 2 // a run is repeated once
			if !mustRepeat && h.hadTrouble(down, e.firedAt) {
				state = w.askOutcome(h, e)[h]
			}
			isReported := state == stateFailed || state == stateRestarted || state == stateNotRun
			if !isReported && !(h.hadTrouble(forgetful, e.firedAt) && !slices.Contains(facts, "")) {
				return fmt.Errorf("the runs for %s %d on %s are %q, and commands report %q",
					e.name, e.number, h.name, facts, state)
			}
		}
	}
	return nil
}

// checkPastEvents checks the outcomes of the events of a round, and forgets these events.
func (s *step) checkPastEvents() {
	for _, e := range s.events {
		if ran := s.membersWhere(e.hasBegunOn); e.isRefused && len(ran) > 0 {
			s.failf("refused events do not run", "%d was reported as not sent, and has run on %s",
				e.number, ran[0].name)
		}
		if s.hadTrouble(down, e.firedAt) && (e.failingHost != nil || s.oneIn(4)) &&
			time.Since(e.firedAt) < time.Hour/2 {
			s.askOutcome(pick(s, s.members...), e)
		}
	}
	s.events = nil
}
