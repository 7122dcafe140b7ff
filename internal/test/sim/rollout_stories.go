//go:build linux

package sim

import (
	"slices"
	"strings"
	"time"
)

// releaseTime is long enough for several retries of a failed release.
const releaseTime = 2 * time.Minute

// foundWithRelease creates four hosts that run a good release.
func (s *step) foundWithRelease() {
	s.foundCluster(plainTraits(4, 1))
	s.wantExit(s.deployRelease(s.ci, s.members[0], s.newRelease(byRollingSet, 2)), 0)
}

func (s *step) wantExit(r *release, code int) {
	s.checkExitCode(strings.Join(r.arguments(), " "), r.result, code)
}

// wantEverywhere checks that a release is the latest run on all hosts, also after the time for retries.
func (s *step) wantEverywhere(r *release) {
	time.Sleep(releaseTime)
	for _, h := range s.members {
		if last := h.lastRun(releaseName); last.input != r.number || last.state != stateDone {
			s.failf("a rollback wins", "the latest run of %s is %+v, want release %d", h.name, *last, r.number)
		}
	}
}

// wantRuns checks how often each member has run a release.
func (s *step) wantRuns(r *release, want ...int) {
	var got []int
	for _, h := range s.members {
		got = append(got, r.countRuns(h))
	}
	if !slices.Equal(got, want) {
		s.failf("rollouts run once on each host", "release %d ran %v times, want %v: %v", r.number, got, want, r.result)
	}
}

// beginRollout starts a slow rollout, and returns while its second step runs.
func (s *step) beginRollout() *release {
	r := s.newRelease(byRollingSet, 1)
	r.duration = 10 * time.Second
	s.users.Go(func() { s.deployRelease(s.ci, s.members[0], r) })
	time.Sleep(r.duration * 3 / 2)
	return r
}

// rollBackDuringRollout lets a second operator roll back in each way while a rollout runs.
func (s *step) rollBackDuringRollout() {
	s.foundWithRelease()
	for _, way := range []deployWay{byRollingSet, byEvent, bySet} {
		first := s.beginRollout()
		second := s.deployRelease(s.admin, s.members[3], s.newRelease(way, 1))
		s.users.Wait()
		s.wantExit(first, exitFailed)
		s.wantExit(second, 0)
		s.wantRuns(first, 1, 1, 0, 0)
		s.wantEverywhere(second)
	}
	s.recoverCluster()
}

// rollBackFailingValue checks which events end the retries of a value that fails on one host.
func (s *step) rollBackFailingValue() {
	s.foundWithRelease()
	for _, way := range []deployWay{byEvent, byRollingSet} {
		bad := s.newRelease(bySet, 0)
		bad.failingHost = s.members[1]
		s.wantExit(s.deployRelease(s.ci, s.members[0], bad), exitFailed)
		s.callAgent(s.ci, s.members[0], "event", "--wait=done", releaseName) // without a payload
		before := bad.countRuns(bad.failingHost)
		time.Sleep(time.Minute)
		if bad.countRuns(bad.failingHost) == before {
			s.failf("values are retried", "an event without a payload has ended the retries")
		}
		good := s.newRelease(way, 1)
		good.duration = 15 * time.Second
		s.callAgent(s.admin, bad.failingHost, "reload") // the pauses would be too long for a retry during the run
		s.users.Go(func() {
			for range 20 {
				time.Sleep(3 * time.Second)
				s.askAgent(bad.failingHost, "reload") // queues a retry
			}
		})
		s.wantExit(s.deployRelease(s.admin, s.members[0], good), 0)
		s.users.Wait()
		s.wantRuns(good, 1, 1, 1, 1)
		s.wantEverywhere(good)
	}
	s.recoverCluster()
}

// rollBackWithSkewedClocks deploys with a clock that is 90 s fast, and rolls back with a clock that is 60 s slow.
func (s *step) rollBackWithSkewedClocks() {
	s.foundWithRelease()
	s.ci.ClockOffset, s.admin.ClockOffset = 90*time.Second, -time.Minute
	for _, fast := range []deployWay{byRollingSet, bySet} {
		for _, slow := range []deployWay{bySet, byRollingSet, byEvent} {
			bad := s.newRelease(fast, 1)
			bad.failingHost = s.members[2]
			s.wantExit(s.deployRelease(s.ci, s.members[0], bad), exitFailed)
			good := s.deployRelease(s.admin, s.members[1], s.newRelease(slow, 1))
			s.wantExit(good, 0)
			s.wantRuns(good, 1, 1, 1, 1)
			s.wantEverywhere(good)
		}
	}
	s.ci.ClockOffset, s.admin.ClockOffset = 0, 0
	s.recoverCluster()
}

// changeHostsDuringRollout lets one host return and one host join during a rollout. A third host returns after it.
func (s *step) changeHostsDuringRollout() {
	s.foundWithRelease()
	s.mustGrow(s.enrollHost(s.members[0]))
	time.Sleep(detectionTime)
	early, late := s.members[1], s.members[4]
	early.killAgent()
	late.killAgent()
	time.Sleep(detectionTime)
	r := s.beginRollout()
	early.startAgent()
	s.mustGrow(s.enrollHost(s.members[0]))
	s.users.Wait()
	s.wantExit(r, exitSilent)
	s.wantRuns(r, 1, 1, 1, 1, 0, 1)
	if slices.ContainsFunc(r.runs, func(run *releaseRun) bool { return !r.isStep(run) }) {
		s.failf("at most N hosts run a step", "a live host has run the value without a step: %v", r.result)
	}
	late.startAgent()
	s.wantEverywhere(r)
	s.recoverCluster()
}

// killClientOfRollout kills the command after half of the steps. The hosts must stay as they are.
func (s *step) killClientOfRollout() {
	s.foundWithRelease()
	r := s.newRelease(byRollingSet, 1)
	r.duration, r.begunAt = 10*time.Second, time.Now()
	r.result = s.ci.runFor(r.duration*3/2, "", addressTo(s.members[0], r.arguments())...)
	r.endedAt = time.Now()
	time.Sleep(releaseTime)
	s.wantRuns(r, 1, 1, 0, 0)
	var report valueReport
	got := s.askAgent(s.members[0], "get", "--wait", releaseName)
	if !got.decodeJSON(&report) || report.Value != "0" || got.code != 1 {
		s.failf("stopped rollouts store nothing", "got %v, want release 0 and exit code 1", got)
	}
	again := s.deployRelease(s.ci, s.members[0], s.newRelease(byRollingSet, 1))
	s.wantExit(again, 0)
	s.wantEverywhere(again)
	s.recoverCluster()
}

// restartAgentDuringRollout kills the client's agent, first during a step of other hosts and then during set --wait.
func (s *step) restartAgentDuringRollout() {
	s.foundWithRelease()
	restart := func() {
		s.members[0].killAgent()
		time.Sleep(time.Second)
		s.members[0].startAgent()
		s.users.Wait()
	}
	r := s.beginRollout()
	restart()
	s.wantExit(r, 0)
	s.wantRuns(r, 1, 1, 1, 1)

	plain := s.newRelease(bySet, 0)
	plain.duration = 5 * time.Second
	s.users.Go(func() { s.deployRelease(s.ci, s.members[0], plain) })
	time.Sleep(2 * time.Second)
	restart()
	s.wantExit(plain, 0)
	if len(plain.report.Hosts) != len(s.members) {
		s.failf("waits survive a lost connection", "got %v, want all hosts", plain.result)
	}
	s.recoverCluster()
}

// setSameTextTwice lets two jobs deploy the same text at once. Both must succeed.
func (s *step) setSameTextTwice() {
	s.foundWithRelease()
	for _, way := range []deployWay{bySet, byRollingSet} {
		r := s.newRelease(way, 1)
		args := r.arguments()
		r.way, r.duration = bySet, 3*time.Second // the steps of two rollouts may overlap
		for i, c := range []*client{s.ci, s.admin} {
			s.users.Go(func() { s.checkExitCode("set", s.callAgent(c, s.members[i], args...), 0) })
			time.Sleep(time.Second)
		}
		s.users.Wait()
		s.wantEverywhere(r)
	}
	s.recoverCluster()
}

// cutPowerInStep switches a host off during its step of a rollout. No further step may begin.
func (s *step) cutPowerInStep() {
	s.foundCluster(plainTraits(3, 1))
	r := s.newRelease(byRollingSet, 1)
	s.users.Go(func() { s.deployRelease(s.admin, s.members[0], r) })
	s.members[1].awaitNextRun()
	s.members[1].cutPower()
	s.users.Wait()
	s.wantRuns(r, 1, 1, 0)
}

// cutPowerAfterStep switches a finished host off during the next step. No further step may begin.
//
// Past fault: A release that took each host down after its step went through all hosts, and was stored.
func (s *step) cutPowerAfterStep() {
	s.foundWithRelease()
	r := s.beginRollout()
	time.Sleep(r.duration)
	s.members[1].cutPower()
	s.users.Wait()
	s.wantExit(r, exitFailed)
	s.wantRuns(r, 1, 1, 1, 0)
	s.members[1].startAgent()
	s.recoverCluster()
}

// loseAgentAfterFailedStep kills the agent of a rollout after one host of a step has failed. Another host is cut off.
//
// Past fault: If a rollout lost its agent after a failure, the exit code hid that failure.
func (s *step) loseAgentAfterFailedStep() {
	s.foundWithRelease()
	r := s.newRelease(byRollingSet, len(s.members))
	r.failingHost, r.duration = s.members[1], 2*time.Second
	s.users.Go(func() { s.deployRelease(s.ci, s.members[0], r) })
	time.Sleep(r.duration / 2)
	s.cutOffDuring(s.members[2], func() {
		time.Sleep(r.duration)
		s.members[0].killAgent()
		s.users.Wait()
	})
	s.wantExit(r, exitFailed)
}
