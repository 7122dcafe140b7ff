//go:build linux

package sim

import (
	"cmp"
	"slices"
	"time"
)

// This file has the step and the check of `handlers dismiss`.

const dismissalsEndWarnings = "a dismissal ends its warnings"

// dismissRandomJob dismisses the warnings about a job. It often lets the job fail first.
func (s *step) dismissRandomJob() {
	at := s.pickAgent()
	if s.oneIn(2) {
		e := s.newEvent("work", filter{})
		e.failingHost = s.pickHost()
		s.fireEvent(s.admin, at, e, waitDone)
	}
	s.dismissWarnings(at, "work")
}

// dismissWarnings runs `handlers dismiss` as the administrator. A host that has answered must no longer warn of the
// job, unless a run has ended meanwhile.
func (s *step) dismissWarnings(at *host, name string) {
	s.dismissals[name] = time.Now().Add(maxStopDelay)
	r := s.callAgent(s.admin, at, "handlers", "dismiss", name)
	s.dismissals[name] = time.Now().Add(maxStopDelay)
	var report jobReport
	if !r.decodeJSON(&report) {
		return
	}
	s.checkAnswers("handlers dismiss", at, filter{}, r, report.Missing)
	if slices.ContainsFunc(report.Runs, func(row jobRun) bool { return row.Refused != "" }) { // for a later event
		s.checkExitCode("handlers dismiss", r, exitFailed)
		return
	}
	s.checkExitCode("handlers dismiss", r, silentIf(len(report.Missing)))
	for _, h := range s.members {
		if at.excuseOmission(h, r.begunAt) != "" || slices.Contains(report.Missing, h.name) {
			continue
		}
		status, asked := s.askStatus(h)
		hasLaterRun := slices.ContainsFunc(h.started, func(later *run) bool {
			return later.state != stateDone && !cmp.Or(later.endedAt, time.Now()).Before(r.begunAt.Add(-maxSyncTime))
		})
		s.expectf(dismissalsEndWarnings, hasLaterRun || !status.hasWarning(h, h, "failed for user:"+name),
			"%s still warns after %v: %v", h.name, r, asked)
	}
}

// mayBeDismissed reports whether a client may have dismissed the warnings about an event from a time.
func (w *world) mayBeDismissed(name string, firedAt time.Time) bool {
	return firedAt.Before(w.dismissals[name])
}
