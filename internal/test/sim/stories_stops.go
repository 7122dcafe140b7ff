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
			s.fireEvent(s.admin, at, e, waitNone)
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

// listRunsOfFarHosts lists more runs than fit into a packet. A silent host must not use up a short --timeout.
//
// Fault: the hosts had 3 s to answer. That was too short for the round trips of a long answer, so commands reported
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
	s.checkExitCode("handlers runs --node", s.callAgent(s.admin, at, "handlers", "runs", "--node", s.members[1].name), 0)
	s.checkExitCode("handlers --all", s.callAgent(s.admin, at, "handlers", "--all"), 0)

	deploy := s.values[0]
	for range 20 {
		s.changeValue(s.admin, at, deploy, "wait")
	}
	expectSilentHosts := func(timeout string, want ...string) {
		var history struct{ Missing []string }
		r := s.callAgent(s.admin, at, "get", "--history", deploy.name, "--timeout", timeout)
		s.expectf(commandsWork, r.decodeJSON(&history) && slices.Equal(history.Missing, want),
			"get --history: got %v, want the silent hosts %q", r, want)
	}
	expectSilentHosts("10s")
	s.cutOffDuring(s.members[2], func() { expectSilentHosts("7s", s.members[2].name) })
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

// stopEventsOnTheirWay stops a job while its events are in a coalescer, and while they wait for a host that is down. No
// stopped event may start, and a later event must run.
func (s *step) stopEventsOnTheirWay() {
	s.foundCluster(plainTraits(3, 1))
	at, h := s.members[0], s.members[1]
	s.fireEvent(s.admin, at, s.newEvent("ship", filter{}), waitNone)
	s.stopJob(at, &stopRequest{name: "ship", client: s.admin})

	h.killAgent()
	missed := s.newEvent("purge", filter{node: h.name})
	s.fireEvent(s.admin, at, missed, waitNone)
	time.Sleep(time.Minute)
	h.startAgent()
	s.stopJob(at, &stopRequest{name: "purge", client: s.admin})
	s.awaitHealing()
	s.fireEvent(s.admin, at, s.newEvent("purge", filter{}), waitDone)
	s.recoverCluster()
}

// restartWithLongQueue restarts an agent whose queued events have expired. They must run, but not after a boot.
//
// Fault: a restart applied the expiry to events that the host had already accepted.
func (s *step) restartWithLongQueue() {
	s.foundCluster(plainTraits(2, 1))
	at, h := s.members[0], s.members[1]
	for _, isBoot := range []bool{false, true} {
		var last *event
		for range 8 {
			last = s.newEvent("purge", filter{node: h.name})
			last.slowHost, last.ttl = h, shortTTL
			s.fireEvent(s.admin, at, last, waitNone)
		}
		time.Sleep(shortTTL + time.Second)
		if isBoot {
			h.cutPower()
		} else {
			h.killAgent()
		}
		h.startAgent()
		time.Sleep(8 * slowRun)
		hasRun := !slices.Contains(last.statesOn(h), "")
		s.expectf("accepted events run", hasRun != isBoot,
			"after a boot: %t; the last event has run: %t", isBoot, hasRun)
		s.expectExpiryWarning(h, isBoot)
	}
	s.dismissWarnings(at, "purge")
	report, r := s.askStatus(at)
	s.expectf(dismissalsEndWarnings, len(report.Warnings) == 0, "got %v, expected no warning at the called agent", r)
	s.recoverCluster()
}
