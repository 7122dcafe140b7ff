//go:build linux

package sim

import "time"

// changeTagsOfFleet changes the tags of all hosts at once, and later stops many hosts at once.
//
// Past fault: memberlist's queue replaced the unsent message of a host with an equally long message of another host.
// Members kept the old tags for minutes, and reported the next stop of that host as a failure.
func (s *step) changeTagsOfFleet() {
	t := plainTraits(fleetSize, 1)
	t.profile = "lan"
	s.foundCluster(t)
	for range 2 {
		time.Sleep(s.healingTime())
		s.changeTagsAtOnce(s.members)
	}
	time.Sleep(s.healingTime())
	s.actAtOnce(s.members[fleetSize/2:], jointSpread, (*host).stopOrderly)
	time.Sleep(detectionTime)
}

// stopDuringOutage stops a few hosts in order, just after most hosts have lost power.
//
// Past fault: A leave travelled only by gossip, whose copies all went to dead hosts. The remaining hosts reported the
// stop as a failure.
func (s *step) stopDuringOutage() {
	t := plainTraits(fleetSize, 1)
	t.profile = "lan"
	s.foundCluster(t)
	time.Sleep(s.healingTime())
	const remaining, stopping = 2, 4
	s.actAtOnce(s.members[remaining+stopping:], jointSpread, (*host).cutPower)
	s.actAtOnce(s.members[remaining:remaining+stopping], jointSpread, (*host).stopOrderly)
	time.Sleep(2 * detectionTime)
}

// actAfterRebootOfAll runs commands at the keeper after a reboot of all hosts. The keeper has stopped last. It starts
// alone or with one other host, and the remaining hosts follow during the command.
//
// Past fault: The keeper counted the hosts that it had saved as stopped as absent. Waits and queries failed at once. A
// rollout skipped these hosts and stored the value, so that they all ran it at the same time.
func (s *step) actAfterRebootOfAll() {
	s.foundCluster(plainTraits(4, 1))
	keeper, e := s.members[0], s.newEvent("work", filter{})
	s.fireEvent(s.admin, keeper, e, waitDone)
	wantSuccess := func(r result) { s.expectf(stoppedHostsAreAwaited, r.code == 0, "got %v, want exit code 0", r) }
	commands := []func(){
		func() { wantSuccess(s.deployRelease(s.admin, keeper, s.newRelease(byRollingSet, 1)).result) },
		func() { wantSuccess(s.deployRelease(s.admin, keeper, s.newRelease(byRollingEvent, 1)).result) },
		func() { wantSuccess(s.fireEvent(s.admin, keeper, s.newEvent("work", filter{}), waitDone)) },
		func() { wantSuccess(s.changeValue(s.admin, keeper, s.values[0], "wait")) },
		func() {
			wantSuccess(s.callAgent(s.admin, keeper, "query", "--timeout=8s", "ask", s.newTask(0).payload))
		},
		func() { wantSuccess(s.callAgent(s.admin, keeper, "handlers", "outcome", e.id)) },
	}
	for _, earlyHosts := range []int{1, 2} {
		for _, command := range commands {
			time.Sleep(saveTime)
			s.actAtOnce(s.members[1:], jointSpread, (*host).stopOrderly)
			keeper.stopOrderly()
			time.Sleep(time.Second)
			s.actAtOnce(s.members[:earlyHosts], jointSpread, (*host).startAgent)
			time.Sleep(time.Second)
			s.users.Go(command)
			time.Sleep(1500 * time.Millisecond)
			s.actAtOnce(s.members[earlyHosts:], jointSpread, (*host).startAgent)
			s.users.Wait()
		}
	}
	s.recoverCluster()
}
