//go:build linux

package sim

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// This file has the step and the checks of `handlers stop` and `handlers runs NAME`.

const (
	jobResultsAreTrue  = "listed runs are true"
	stopsEndRuns       = "a stop ends each selected run"
	stopsNeedTheOwner  = "clients stop only their own events"
	stoppedStayStopped = "stopped jobs do not start"
)

// Further results in the output of both commands.
const (
	stateStopped = "stopped"
	stateQueued  = "queued"
)

// stopRequest holds the facts about a call of `handlers stop`.
type stopRequest struct {
	name    string
	filter  filter // only by name
	event   *event // nil selects all events
	client  *client
	isAdmin bool

	origin     *host
	begunAt    time.Time
	expiresAt  time.Time           // no host accepts the request later
	answeredAt map[*host]time.Time // the end of the command, for each host that has answered
}

// maxStopDelay limits how late a host accepts a stop: its timeout, a pause, and the tolerance of the clocks.
const maxStopDelay = time.Minute + 2*maxSkew

// jobRun is an entry in the output of both commands.
type jobRun struct{ Node, Job, ID, Result, Refused string }

// jobReport is the output of both commands.
type jobReport struct {
	Runs    []jobRun
	Missing []string
}

// selects reports whether the request applies to an event on a host, even if its client may not stop that event.
func (q *stopRequest) selects(e *event, h *host) bool {
	return e.name == q.name && (q.event == nil || q.event == e) && (q.filter.node == "" || q.filter.node == h.name)
}

func (q *stopRequest) isAllowedFor(e *event) bool { return q.isAdmin || q.client == e.client }

// mustCover reports whether the Lamport time of the request is surely above that of an event. The request's agent has
// accepted such an event before the command began.
func (q *stopRequest) mustCover(e *event) bool {
	return e.id != "" && e.origin == q.origin && !e.acceptedAt.After(q.begunAt) &&
		!q.origin.hadTrouble(down|wrongClock, e.firedAt) && !q.client.hadTrouble(wrongClock, e.firedAt)
}

// mayCover reports whether the Lamport time of the request may be above that of an event. An agent that has not seen
// the request can give a later event a lower time, if the clocks differ.
func (q *stopRequest) mayCover(e *event) bool {
	w := q.origin.world
	seenAt, isSeen := q.answeredAt[e.origin]
	if !isSeen && w.hadTrouble(skewedClock|wrongClock, q.begunAt.Add(-2*maxSkew)) {
		return e.firedAt.Before(q.expiresAt)
	}
	return !e.firedAt.After(cmp.Or(seenAt, q.expiresAt.Add(-maxStopDelay)))
}

// mayBeStoppedOn reports whether a client may have stopped the jobs of the event on a host.
func (e *event) mayBeStoppedOn(h *host) bool {
	return slices.ContainsFunc(h.world.stops, func(q *stopRequest) bool {
		return q.selects(e, h) && q.isAllowedFor(e) && q.mayCover(e)
	})
}

// stopRandomJob fires some events, and stops their job while they run, wait or have just ended.
func (s *step) stopRandomJob() {
	c, slowHost, at := s.pickClient(), s.pickHost(), s.pickAgent()
	q := &stopRequest{name: pick(s, "purge", "work", "again"), client: pick(s, c, s.pickClient())}
	q.filter.node = pick(s, "", "", slowHost.name)
	for range 1 + s.IntN(3) {
		e := s.newEvent(q.name, filter{})
		e.slowHost = slowHost
		s.fireEvent(c, pick(s, at, s.pickAgent()), e, waitNone)
		if e.id != "" && s.oneIn(4) {
			q.event = e
		}
	}
	time.Sleep(s.upTo(pick(s, 100*time.Millisecond, time.Second, slowRun)))
	s.stopJob(at, q)
	if s.oneIn(2) {
		s.listJobRuns(s.pickAgent(), q.name)
	}
}

// stopJob runs `handlers stop`, checks the report and returns it.
func (s *step) stopJob(at *host, q *stopRequest) (report jobReport) {
	q.isAdmin = q.client == s.admin
	q.origin, q.begunAt = at, time.Now()
	q.expiresAt = time.Now().Add(maxStopDelay)
	q.answeredAt = make(map[*host]time.Time)
	s.stops = append(s.stops, q)
	args := append([]string{"handlers", "stop", q.name}, q.filter.flags()...)
	if q.event != nil {
		args = append(args, "--event", q.event.id)
	}
	r := s.callAgent(q.client, at, args...)
	q.expiresAt = time.Now().Add(maxStopDelay)
	if !r.decodeJSON(&report) {
		return report
	}
	s.checkAnswers("handlers stop", at, q.filter, r, report.Missing, clientEvicted.onlyIf(q.client.eviction != nil))
	want := silentIf(len(report.Missing))
	for _, row := range report.Runs {
		if row.Refused != "" {
			want = exitFailed
		} else if want == 0 && (row.Result == stateRunning || row.Result == stateQueued) {
			want = exitSilent
		}
		s.checkStoppedRun(q, row, r)
	}
	s.checkExitCode("handlers stop", r, want)
	for _, h := range s.members {
		if at.excuseOmission(h, r.begunAt) == "" && !slices.Contains(report.Missing, h.name) {
			q.answeredAt[h] = time.Now()
			s.checkRunsHaveEnded(q, h, report, r)
		}
	}
	return report
}

// checkStoppedRun checks an entry in the output of `handlers stop`, and notes a job that must not start again.
func (w *world) checkStoppedRun(q *stopRequest, row jobRun, r result) {
	e, h, key := w.findJobRun(row)
	if e == nil {
		return
	}
	w.checkJobRun(row, r)
	isEnded := row.Result != stateRunning && row.Result != stateQueued
	isRight := q.isAllowedFor(e) || isEnded
	if row.Refused != "" {
		isRight = !q.isAllowedFor(e) || !q.mustCover(e)
	}
	w.expectf(stopsNeedTheOwner, q.selects(e, h) && isRight, "%s stops %d of %s: %v",
		q.client.name, e.number, e.client.name, r)
	if row.Result == stateStopped || row.Result == stateNotRun {
		h.stoppedJobs[key] = r.begunAt
	}
}

// checkRunsHaveEnded checks that each selected run has ended on a host, or is listed as running. A run that began
// during the command counts if the request must cover its event.
func (w *world) checkRunsHaveEnded(q *stopRequest, h *host, report jobReport, r result) {
	for _, active := range h.started {
		if active.value != nil || active.program == releaseName || !active.isActive() {
			continue
		}
		e := w.tasks[active.input].event
		if e == nil || !q.selects(e, h) ||
			(active.startedAt.After(r.begunAt) && !(q.mustCover(e) && q.isAllowedFor(e))) {
			continue
		}
		isListed := slices.ContainsFunc(report.Runs, func(row jobRun) bool {
			return row.Node == h.name && row.Result == stateRunning && (row.ID == e.id || e.id == "")
		})
		w.expectf(stopsEndRuns, isListed, "%s still runs %s for %d: %v", h.name, active.program, e.number, r)
	}
}

// isActive reports whether the program is running, and has not been asked to end.
func (r *run) isActive() bool {
	select {
	case <-r.agent.Done:
		return false
	default:
		return r.endedAt.IsZero() && !r.isCancelled
	}
}

// listJobRuns runs `handlers runs NAME`, checks the report and returns it.
func (s *step) listJobRuns(at *host, name string) (report jobReport) {
	r := s.callAgent(s.admin, at, "handlers", "runs", name)
	if !r.decodeJSON(&report) {
		return report
	}
	s.checkAnswers("handlers runs", at, filter{}, r, report.Missing)
	s.checkExitCode("handlers runs", r, silentIf(len(report.Missing)))
	for _, row := range report.Runs {
		s.checkJobRun(row, r)
	}
	return report
}

// findJobRun returns the event, the host and the program of an entry. The event is nil if any of them is not known.
func (w *world) findJobRun(row jobRun) (*event, *host, runKey) {
	h := w.findHost(row.Node)
	i := slices.IndexFunc(w.events, func(e *event) bool { return e.id == row.ID })
	if i < 0 || h == nil || !h.isMember() {
		return nil, nil, runKey{}
	}
	e := w.events[i]
	for _, program := range e.programsOn(h) {
		if strings.HasSuffix(row.Job, program) {
			return e, h, runKey{program, e.number}
		}
	}
	return nil, nil, runKey{}
}

// checkJobRun compares the result of an entry with the runs of its program.
func (w *world) checkJobRun(row jobRun, r result) {
	e, h, key := w.findJobRun(row)
	if e == nil {
		return
	}
	fact := h.stateOf(key)
	isTrue := true // the other results claim nothing final
	switch row.Result {
	case stateDone, stateFailed:
		isTrue = fact == row.Result
	case stateStopped: // the first attempt of an idempotent job may have ended without a record
		isTrue = e.mayBeStoppedOn(h) && (fact == "" || fact == stateRunning || h.hadTrouble(down, e.firedAt))
	case stateNotRun:
		isTrue = fact == ""
	case stateRestarted:
		isTrue = h.hadTrouble(down, e.firedAt)
	}
	w.expectUnlessf(stateIsLost.onlyIf(h.hadTrouble(wiped, e.firedAt)), jobResultsAreTrue, isTrue,
		"%s for %d on %s is %q, and listed as %q: %v", key.program, e.number, h.name, fact, row.Result, r)
}

// checkStaysStopped checks that no command has reported the job of a starting run as stopped or removed, and that the
// host has confirmed no stop that covers its event.
func (h *host) checkStaysStopped(r *run) {
	stoppedAt, isStopped := h.stoppedJobs[r.runKey]
	e := h.world.tasks[r.input].event
	for _, q := range h.world.stops {
		answeredAt, hasAnswered := q.answeredAt[h]
		if !isStopped && hasAnswered && e != nil && q.selects(e, h) && q.isAllowedFor(e) && q.mustCover(e) {
			stoppedAt, isStopped = answeredAt, true
		}
	}
	h.world.expectUnlessf(stateIsLost.onlyIf(isStopped && h.hadTrouble(wiped, stoppedAt)), stoppedStayStopped,
		!isStopped, "%s runs %s for %d after its stop", h.name, r.program, r.input)
}
