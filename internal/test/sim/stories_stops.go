//go:build linux

package sim

import (
	"slices"
	"time"
)

// cutPowerAfterStop stops a running and a queued event of each kind of job, and cuts the power when the command
// returns. Another client's stop comes first, and must change nothing.
func (s *step) cutPowerAfterStop() {
	s.foundCluster(plainTraits(2, 1))
	at, h := s.members[0], s.members[1]
	for _, name := range []string{"purge", "again"} {
		for range 2 {
			e := s.newEvent(name, filter{node: h.name})
			e.slowHost = h
			s.fireEvent(s.admin, at, e, waitReceived)
		}
		time.Sleep(time.Second)
		s.expectJobResults(s.stopJob(at, &stopRequest{name: name, client: s.ci}), stateQueued, stateRunning)
		usual := h.Disk.SyncTime
		h.Disk.SyncTime = time.Second / 2 // the answer must wait for the sync
		s.expectJobResults(s.stopJob(at, &stopRequest{name: name, client: s.admin}), stateNotRun, stateStopped)
		h.cutPower()
		h.Disk.SyncTime = usual
		h.startAgent()
		s.awaitHealing()
		s.expectJobResults(s.listJobRuns(at, name), stateNotRun, stateStopped)
	}
	s.recoverCluster()
}

// listRunsOfFarHosts lists more runs than fit into a packet.
//
// Fault: the hosts had 3 s to answer. That was too short for the round trips of a long answer, so the command reported
// healthy hosts as silent.
func (s *step) listRunsOfFarHosts() {
	t := plainTraits(3, 1)
	t.roundTrip = time.Second
	t.profile = "internet"
	s.foundCluster(t)
	at := s.members[0]
	for range 10 {
		s.fireEvent(s.admin, at, s.newEvent("purge", filter{}), waitDone)
	}
	s.listJobRuns(at, "purge")
	s.recoverCluster()
}

// expectJobResults compares the sorted results of a report with want.
func (s *step) expectJobResults(report jobReport, want ...string) {
	var got []string
	for _, row := range report.Runs {
		got = append(got, row.Result)
	}
	slices.Sort(got)
	s.expectf(jobResultsAreTrue, slices.Equal(got, want), "got the results %q, want %q", got, want)
}
