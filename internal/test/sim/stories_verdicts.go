//go:build linux

package sim

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file has stories about the results that commands report, and the order of releases.

// deliverOlderReleaseLate lets a host that is cut off complete a release. The host must then skip an earlier release.
func (s *step) deliverOlderReleaseLate() {
	s.foundCluster(plainTraits(2, 1))
	h, older, later := s.members[1], s.newRelease(byEvent, 0), s.newRelease(byEvent, 0)
	s.cutOffDuring(h, func() {
		older.begunAt = time.Now()
		s.callAgent(s.admin, s.members[0], "event", "--no-wait", releaseName, strconv.Itoa(older.number))
		time.Sleep(2 * time.Second)
		s.deployRelease(s.admin, h, later)
	})
	s.wantEverywhere(later)
}

// rollBackWithFullKeeper rolls back while the disk of the client's first agent is full.
func (s *step) rollBackWithFullKeeper() {
	c, full := s.foundWithLaptop(), s.members[0]
	full.beginTrouble(fullDisk)
	full.Disk.IsFull = true
	r := s.deployRelease(c, anyAgent, s.newRelease(bySet, 0))
	for _, h := range s.members[1:] {
		s.expectf("a rollback wins", r.reportedState(h) == stateDone, "%s lacks the release: %v", h.name, r.result)
	}
}

// rollOutAfterFailure is the story of repairRollout.
func (s *step) rollOutAfterFailure() {
	s.foundCluster(plainTraits(3, 1))
	s.repairRollout()
}

// repairRollout repeats a rollout that has failed at its second host.
func (s *step) repairRollout() {
	time.Sleep(s.healingTime() + startTime) // ends all excuses
	bad := s.newRelease(byRollingSet, 1)
	bad.failingHost = s.members[1]
	s.deployRelease(s.admin, s.members[0], bad)
	s.wantExit(s.deployRelease(s.admin, s.members[0], s.newRelease(byRollingSet, 1)), 0)
}

// askStatusAfterHalfRollout kills the command after its first step. `status` must point to the different releases.
func (s *step) askStatusAfterHalfRollout() {
	s.foundWithRelease()
	r := s.newRelease(byRollingSet, 1)
	s.ci.runFor(r.duration/2, "", addressTo(s.members[0], r.arguments())...)
	time.Sleep(recoveryTime)
	report, got := s.askStatus(s.members[1])
	isAdvice := func(w warning) bool { return strings.Contains(w.Next, "get "+releaseName) }
	s.expectf("status is true", slices.ContainsFunc(report.Advice, isAdvice), "got %v, want advice", got)
}

// leaveAfterFailure lets a host leave after its run has failed, while the command still waits for a frozen host.
func (s *step) leaveAfterFailure() {
	s.foundCluster(plainTraits(3, 1))
	r, h, frozen := s.newRelease(bySet, 0), s.members[1], s.members[2]
	r.failingHost = h
	s.users.Go(func() { s.deployRelease(s.admin, s.members[0], r) })
	frozen.awaitNextRun()
	frozen.beginTrouble(paused)
	s.fault.Go(func() { frozen.Pause(6 * r.duration) })
	time.Sleep(2 * r.duration)
	h.keepDown()
	h.runCommand("", "leave")
	s.users.Wait()
	s.expectf("deploys report the truth", r.reportedState(h) == stateFailed && r.result.code == exitFailed,
		"got %v, want the failure on %s", r.result, h.name)
}

// evictDuringWait evicts a host during its run. The command must not wait for that host until its limit.
//
// Past fault: If the eviction overtook the host's receipt, the command waited until memberlist declared the host dead.
func (s *step) evictDuringWait() {
	s.foundCluster(plainTraits(3, 1))
	r, h := s.newRelease(byEvent, 0), s.members[2]
	r.duration = 3 * time.Second
	s.users.Go(func() { s.deployRelease(s.admin, s.members[0], r) })
	h.awaitNextRun()
	s.evictIdentity(s.beginHostEviction(h), s.members[0])
	s.users.Wait()
	took := r.endedAt.Sub(r.begunAt)
	s.expectf("waits end with their answer", took < r.duration+goodHealingTime, "after %v: %v", took, r.result)
}

// restoreInStep replaces the disk of a host during its step. The rollout must stop, because the result is unknown.
//
// Past fault: A rollout went on after a host had lost its disk at the start of its step.
func (s *step) restoreInStep(delay time.Duration) {
	s.foundCluster(plainTraits(2, 1))
	h, r := s.members[1], s.newRelease(byRollingEvent, 1)
	b := h.takeArchive()
	s.users.Go(func() { s.deployRelease(s.admin, s.members[0], r) })
	h.awaitNextRun()
	time.Sleep(delay)
	s.restoreBackup(h, b)
	s.users.Wait()
	s.expectf(rolloutsEndRight, r.report.Stopped, "got %v, want a stop", r.result)
}

// replaceValueOnSlowLinks replaces a value while a command waits for it. That command must report no host as silent.
//
// Past fault: If its value was replaced, `set --wait` reported hosts with round trips above 0.5 s as silent.
func (s *step) replaceValueOnSlowLinks() {
	t := plainTraits(3, 1)
	t.roundTrip = 600 * time.Millisecond
	s.foundCluster(t)
	time.Sleep(2 * s.healingTime())
	r := s.newRelease(bySet, 0)
	r.duration = 15 * time.Second
	s.users.Go(func() { s.deployRelease(s.admin, s.members[0], r) })
	s.members[1].awaitNextRun()
	s.deployRelease(s.admin, s.members[0], s.newRelease(bySet, 0))
	s.users.Wait()
	s.expectf("deploys report the truth", r.result.code == exitFailed, "got %v, want a replaced value", r.result)
}
