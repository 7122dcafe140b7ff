//go:build linux

package sim

import (
	"cmp"
	"slices"
	"strings"
)

// reportedState returns the state of a host in the output of the command, or "".
func (r *release) reportedState(h *host) string {
	for _, shown := range r.report.Hosts {
		if shown.Node == h.name {
			return shown.State
		}
	}
	return ""
}

func (r *release) hasRun(h *host, state string) bool {
	return slices.ContainsFunc(r.runs, func(run *releaseRun) bool { return run.host == h && run.state == state })
}

// checkReportedStates checks each result that the command of a release has reported. No fault excuses a false success.
func (w *world) checkReportedStates(r *release) {
	for _, h := range w.members {
		isTrue, e := true, excuse("")
		state := r.reportedState(h)
		switch state {
		case stateDone:
			isTrue = r.hasRun(h, stateDone)
		case stateFailed:
			isTrue, e = r.hasRun(h, stateFailed), cmp.Or(h.excuseAgent(r.begunAt), h.excuseDisk(r.begunAt))
		case stateNoHandler:
			isTrue, e = h.releaseFilter != bothReleaseFilters, h.excuseAgent(r.begunAt)
		}
		isTrue = isTrue && (r.result.code != 0 || state == "" || state == stateDone || state == stateNoHandler)
		w.expectUnlessf(e, "deploys report the truth", isTrue, "%s is not %q: %v", h.name, state, r.result)
	}
}

// hasRival reports whether another release may count as later than a release. That is a release that had not ended
// when r began, or that was signed with a faster clock.
func (w *world) hasRival(r *release) bool {
	return slices.ContainsFunc(w.releases, func(other *release) bool {
		return other != r && (other.endedAt.IsZero() || other.endedAt.After(r.begunAt) || w.excuseOrder(other, r) != "")
	})
}

// excuseOrder returns the reason why a release may have a higher Lamport time than a later release.
func (w *world) excuseOrder(earlier, later *release) excuse {
	isSkewed := later.begunAt.Sub(earlier.begunAt) < 2*maxSkew &&
		w.hadTrouble(skewedClock, earlier.begunAt.Add(-maxSkew))
	return cmp.Or(clockIsWrong.onlyIf(w.admin.hadTrouble(wrongClock, w.begunAt)), numberIsLower.onlyIf(isSkewed))
}

// checkRollout checks that a rollout has stopped if a step did not succeed. Otherwise only a rival or a host with a
// fault may stop the rollout, and each healthy host must have run the release once.
func (w *world) checkRollout(r *release, at *host) {
	e := r.client.excuseCommand(at, r.arguments()[0], r.result)
	excuseHost := func(h *host) (e excuse) {
		for _, agent := range w.listAgents(at, r.begunAt) {
			e = cmp.Or(e, agent.excusePath(h, r.begunAt))
		}
		return e
	}
	isOpen := func(run *releaseRun) bool { return r.isStep(run) && !r.hasRun(run.host, stateDone) }
	isComplete := !r.report.Stopped && len(r.report.Hosts) > 0 && (r.result.code == 0 || r.result.code == exitSilent)
	if isComplete {
		w.expectf(rolloutsEndRight, !slices.ContainsFunc(r.runs, isOpen), "a step has not succeeded: %v", r.result)
		for _, h := range w.membersWhere(func(h *host) bool { return h.releaseFilter == bothReleaseFilters }) {
			w.expectUnlessf(cmp.Or(e, excuseHost(h)), "rollouts run once on each host", r.countRuns(h) == 1,
				"%s ran %d times: %v", h.name, r.countRuns(h), r.result)
		}
		return
	}
	hasFailed := r.hasRun(r.failingHost, stateFailed) && r.reportedState(r.failingHost) == stateFailed
	isOvertaken := w.hasRival(r) && strings.Contains(r.result.stderr, "another client")
	if hasFailed || isOvertaken {
		w.expectf(rolloutsEndRight, r.report.Stopped && r.result.code == exitFailed, "got %v, want a stop", r.result)
		return
	}
	for _, h := range w.hosts {
		isBlamed := !slices.Contains([]string{"", stateDone, stateNoHandler, "not started"}, r.reportedState(h))
		e = cmp.Or(e, stepHostIsLost.onlyIf(isBlamed && excuseHost(h) != ""))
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

// checkRollbackStays checks that a host which has completed a release starts no release that had begun before it.
func (w *world) checkRollbackStays(r *release, run *releaseRun) {
	h, signedAt := run.host, r.endedAt
	if len(r.runs) > 0 {
		signedAt = r.runs[0].startedAt
	}
	if signedAt.IsZero() || h.releaseFilter != bothReleaseFilters {
		return
	}
	for _, later := range w.releases {
		if later.begunAt.After(signedAt.Add(2 * w.traits.roundTrip)) {
			e := cmp.Or(stateIsLost.onlyIf(h.hadTrouble(lostState, later.begunAt)), w.excuseOrder(r, later))
			w.expectUnlessf(e, "a rollback wins", !later.hasRun(h, stateDone),
				"%s runs release %d after %d", h.name, r.number, later.number)
		}
	}
}
