//go:build linux

package sim

import (
	"cmp"
	"slices"
	"time"
)

// This file checks all ways to deploy a release.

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
		case stateNotRun, stateStopped:
			isTrue, e = w.mayBeOvertaken(r), r.excuseHost(h)
		case stateOff, stateNoAnswer, "not received":
			isTrue, e = false, r.excuseHost(h)
		case stateNoHandler:
			isTrue, e = h.releaseFilter != bothReleaseFilters, h.excuseAgent(r.begunAt)
		}
		isTrue = isTrue && (r.result.code != 0 || state == "" || state == stateDone || state == stateNoHandler)
		w.expectUnlessf(e, "deploys report the truth", isTrue, "%s is not %q: %v", h.name, state, r.result)
	}
}

// hasRival reports whether another release had not ended when r began, or may have a higher Lamport time.
func (w *world) hasRival(r *release) bool {
	return slices.ContainsFunc(w.releases, func(other *release) bool {
		return other != r && (other.endedAt.IsZero() || other.endedAt.After(r.begunAt) || w.excuseOrder(other, r) != "")
	})
}

// mayBeOvertaken reports whether another release may count as later than r.
func (w *world) mayBeOvertaken(r *release) bool {
	return slices.ContainsFunc(w.releases, func(other *release) bool { return w.mayOvertake(other, r) })
}

func (w *world) mayOvertake(other, r *release) bool {
	return other != r && (!other.wasSignedBefore(r.begunAt) || w.excuseOrder(other, r) != "")
}

// hasSkippedValueForEvent reports whether the host has not completed a value of this round, and has run an event that
// may count as later.
func (h *host) hasSkippedValueForEvent() bool {
	w := h.world
	isOnHost := func(run *releaseRun) bool { return run.host == h }
	return slices.ContainsFunc(w.releases, func(value *release) bool {
		isLaterEvent := func(r *release) bool {
			return r.way != bySet && w.mayOvertake(r, value) && slices.ContainsFunc(r.runs, isOnHost)
		}
		return (value.way == bySet || value.way == byRollingSet) && !value.begunAt.Before(w.recoveredAt) &&
			!value.hasRun(h, stateDone) && slices.ContainsFunc(w.releases, isLaterEvent)
	})
}

// wasSignedBefore reports whether the release certainly had its Lamport time before a time.
func (r *release) wasSignedBefore(t time.Time) bool {
	return !r.endedAt.IsZero() && !r.endedAt.After(t) || len(r.runs) > 0 && r.runs[0].startedAt.Before(t)
}

// excuseHost returns the reason why the command of a release need not have reached a host.
func (r *release) excuseHost(h *host) excuse {
	e := r.client.excuseCommand(r.agent, r.arguments()[0], r.result)
	for _, agent := range h.world.listAgents(r.agent, r.begunAt) {
		e = cmp.Or(e, agent.excusePath(h, r.begunAt))
	}
	return cmp.Or(e, h.excuseReplies(r.begunAt))
}

// excuseOrder returns the reason why a release may have a higher Lamport time than a later release.
func (w *world) excuseOrder(earlier, later *release) excuse {
	if earlier.begunAt.Before(w.recoveredAt) && !w.hadTrouble(lostState, w.recoveredAt) {
		return "" // all hosts have its time
	}
	isSkewed := later.begunAt.Sub(earlier.begunAt) < 2*maxSkew &&
		w.hadTrouble(skewedClock, earlier.begunAt.Add(-maxSkew))
	return cmp.Or(clockIsWrong.onlyIf(w.admin.hadTrouble(wrongClock, w.begunAt)), numberIsLower.onlyIf(isSkewed))
}

// checkRollbackStays checks that a host which has completed a release starts no release that had begun before it.
func (w *world) checkRollbackStays(r *release, run *releaseRun) {
	h := run.host
	if h.releaseFilter != bothReleaseFilters {
		return
	}
	for _, later := range w.releases {
		if later != r && r.wasSignedBefore(later.begunAt) {
			e := cmp.Or(stateIsLost.onlyIf(h.hadTrouble(lostState, later.begunAt)), w.excuseOrder(r, later))
			w.expectUnlessf(e, "a rollback wins", !later.hasRun(h, stateDone),
				"%s runs release %d after %d", h.name, r.number, later.number)
		}
	}
}

// checkWaitEnded checks that a command has ended soon after its last run, unless a host had a fault.
func (w *world) checkWaitEnded(r *release) {
	if len(r.runs) == 0 || w.hasRival(r) {
		return // the command may wait for the runs of the other release
	}
	var e excuse
	for _, shown := range r.report.Hosts {
		e = cmp.Or(e, r.excuseHost(w.findHost(shown.Node)))
	}
	idle := time.Since(r.runs[len(r.runs)-1].startedAt) - r.duration
	w.expectUnlessf(cmp.Or(e, r.excuseHost(r.runs[0].host)), "waits end with their answer", idle < w.healingTime(),
		"%v after the last run: %v", idle, r.result)
}

// checkCommandsAgree checks that `get` at any agent reports the results that `set` has just reported.
func (s *step) checkCommandsAgree(r *release) {
	at := s.pickAgent()
	var report valueReport
	got := s.askAgent(at, "get", releaseName)
	if !got.decodeJSON(&report) || report.ID != r.report.ID || s.hasRival(r) {
		return
	}
	for _, shown := range report.Hosts {
		h := s.findHost(shown.Node)
		want := r.reportedState(h)
		if h.releaseFilter == bothReleaseFilters && (want == stateDone || want == stateFailed) {
			s.expectUnlessf(cmp.Or(r.excuseHost(h), at.excusePath(h, r.begunAt)), "commands agree", shown.State == want,
				"set has reported %q on %s; get: %v", want, h.name, got)
		}
	}
}
