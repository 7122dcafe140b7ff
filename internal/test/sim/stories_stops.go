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

// expectJobResults compares the sorted results of a report with want.
func (s *step) expectJobResults(report jobReport, want ...string) {
	var got []string
	for _, row := range report.Runs {
		got = append(got, row.Result)
	}
	slices.Sort(got)
	s.expectf(jobResultsAreTrue, slices.Equal(got, want), "got the results %q, want %q", got, want)
}
