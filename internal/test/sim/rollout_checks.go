//go:build linux

package sim

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// checkRollout checks that a rollout has stopped if a step did not succeed. Otherwise only a rival or a host with a
// fault may stop the rollout, and each healthy host must have run the release once.
func (w *world) checkRollout(r *release) {
	e := r.client.excuseCommand(r.agent, r.arguments()[0], r.result)
	isSkipped := func(run *releaseRun) bool { return r.isStep(run) && !r.hasRun(run.host, stateDone) }
	isComplete := !r.report.Stopped && len(r.report.Hosts) > 0 && (r.result.code == 0 || r.result.code == exitSilent)
	if isComplete {
		w.expectf(rolloutsEndRight, !slices.ContainsFunc(r.runs, isSkipped), "a step has not succeeded: %v", r.result)
		for _, h := range w.membersWhere(func(h *host) bool { return h.releaseFilter == bothReleaseFilters }) {
			w.expectUnlessf(r.excuseHost(h), "rollouts run once on each host", r.countRuns(h) == 1,
				"%s ran %d times: %v", h.name, r.countRuns(h), r.result)
			if agents := w.listAgents(r.agent, r.begunAt); len(agents) == 1 && !w.hasRival(r) {
				isStepOfHost := func(run *releaseRun) bool { return run.host == h && r.isStep(run) }
				w.checkStoppedHostAwaited(agents[0], h, r.result, startupWait, slices.ContainsFunc(r.runs, isStepOfHost))
			}
		}
		return
	}
	hasFailed := r.hasRun(r.failingHost, stateFailed) && r.reportedState(r.failingHost) == stateFailed
	blamesRival := strings.Contains(r.result.stderr, "another client") ||
		strings.Contains(r.result.stdout, "a later event has run")
	isOvertaken := w.mayBeOvertaken(r) && blamesRival
	if hasFailed || isOvertaken {
		// After the last step, the value may be replaced, or may fail on a host that has just returned.
		isPastSteps := r.report.Value == strconv.Itoa(r.number) && !slices.ContainsFunc(r.runs, isSkipped)
		hasLostAgent := e != "" && (r.result.code == exitNoAgent || r.result.code == exitRefused)
		hasRightCode := r.result.code == exitFailed || isPastSteps && hasLostAgent
		w.expectf(rolloutsEndRight, (r.report.Stopped || isPastSteps) && hasRightCode, "got %v, want a stop", r.result)
		return
	}
	for _, h := range w.hosts {
		isBlamed := !slices.Contains([]string{"", stateDone, stateNoHandler, "not started"}, r.reportedState(h))
		e = cmp.Or(e, stepHostIsLost.onlyIf(isBlamed && r.excuseHost(h) != ""))
	}
	if strings.Contains(r.result.stderr, "no host has a job") { // a new host may know only itself
		e = cmp.Or(e, notJoinedYet.onlyIf(r.agent.excuseOutsider(r.begunAt) == notJoinedYet))
	}
	w.expectUnlessf(e, rolloutsEndRight, false, "release %d stopped without a cause: %v", r.number, r.result)
}

// checkStep checks the start of a run for a step of a rollout.
func (w *world) checkStep(r *release, run *releaseRun) {
	const check = "stopped rollouts start nothing"
	active, isNewStep := 1, true
	for _, other := range r.runs {
		if !r.isStep(other) || other.host.hadTrouble(lostState, r.begunAt) {
			continue
		}
		if other.isActive {
			active++
		}
		if other.eventID == run.eventID {
			isNewStep = false
		} else {
			w.expectf(check, other.state == stateDone, "%s starts release %d, which is %s on %s",
				run.host.name, r.number, other.state, other.host.name)
		}
	}
	w.expectf("at most N hosts run a step", active <= r.size,
		"%d hosts run release %d, want at most %d", active, r.number, r.size)
	// The event of the last step may reach its hosts after the command has ended.
	if !r.endedAt.IsZero() && isNewStep {
		w.expectf(check, r.lateStep == "", "%s starts release %d after %v", run.host.name, r.number, r.result)
		r.lateStep = run.eventID
	}
	for _, shown := range r.report.Hosts {
		if shown.Node == run.host.name {
			w.expectf(check, shown.EventID == run.eventID, "%s starts %d after %v", shown.Node, r.number, r.result)
		}
	}
}

// listUnsettled returns each host's latest run for a release, if that run has failed or has not ended.
func (w *world) listUnsettled() map[*host]run {
	runs := make(map[*host]run)
	for _, h := range w.hosts {
		if last := h.lastRun(releaseName); last != nil && last.state != stateDone {
			runs[h] = *last
		}
	}
	return runs
}

// checkChoiceOfHosts checks that a rollout has begun with a host that was broken before, if there was such a host. A
// host without a handler must get no step.
func (w *world) checkChoiceOfHosts(r *release, unsettled map[*host]run) {
	for _, shown := range r.report.Hosts {
		h := w.findHost(shown.Node)
		if h.releaseFilter == "" {
			w.expectUnlessf(r.excuseHost(h), "steps need a handler", shown.EventID == "", "%s: %v", h.name, r.result)
		}
		if failed := unsettled[h]; failed.state == stateFailed && h.releaseFilter == bothReleaseFilters &&
			len(r.runs) > 0 && r.size == 1 && !w.hasRival(r) {
			first := r.runs[0].host
			e := cmp.Or(r.excuseHost(h), r.excuseHost(first),
				stateIsLost.onlyIf(h.hadTrouble(lostState, failed.startedAt)))
			w.expectUnlessf(e, "broken hosts go first", unsettled[first].state != "",
				"release %d begins on %s, while %s is broken", r.number, first.name, h.name)
		}
	}
}
