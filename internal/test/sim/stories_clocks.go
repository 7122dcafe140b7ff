//go:build linux

package sim

import (
	"fmt"
	"time"
)

// This file has the stories of past faults with wrong clocks.

// setWithWrongClock sets a value while all clocks are 20 days ahead and a host is off. Later sets must work.
//
// Past fault: A `set` with a clock 20 days ahead blocked its name.
func (s *step) setWithWrongClock() {
	s.foundCluster(plainTraits(3, 1))
	p := s.beginPeriod(wrongClock, nil)
	keeper := s.members[0]
	setClocks(s.allMachines(), 20*day)
	time.Sleep(detectionTime)
	s.members[2].killAgent()
	if r := s.changeValue(s.admin, keeper, s.values[0], "set"); r.code != 0 {
		s.failf("set works with equal clocks", "got %v", r)
	}
	setClocks(s.allMachines(), 0)
	p.endPeriod()
	s.members[2].startAgent()
	s.recoverCluster()
}

// startWithClockAhead starts a host whose clock is days ahead, after it has run an event that is still valid. When the
// clock is right again, the other hosts return, fetch the event and send it back.
//
// Past fault: An event ran twice after a start with a clock that was days ahead.
func (s *step) startWithClockAhead() {
	s.foundCluster(plainTraits(3, 1))
	h, others := s.members[0], s.members[1:]
	for _, lead := range []time.Duration{49 * time.Hour, 20 * day} {
		for _, other := range others {
			other.killAgent()
		}
		s.fireWork(h, filter{}, waitNone)
		time.Sleep(3 * time.Second)
		h.cutPower()
		p := s.beginPeriod(wrongClock, nil)
		h.ClockOffset = lead
		h.startAgent()
		time.Sleep(1500 * time.Millisecond)
		h.ClockOffset = 0
		p.endPeriod()
		for _, other := range others {
			other.startAgent()
		}
		time.Sleep(detectionTime)
	}
	s.recoverCluster()
}

// interruptValueWithClockAhead kills a host during a run for a value, and starts it with a clock that is ahead. The
// clock is corrected while the agent runs, or before another start. The host must then repeat the run soon.
//
// Past fault: After a start with a clock that was days ahead, the next run for a value waited for minutes or days.
func (s *step) interruptValueWithClockAhead() {
	s.foundCluster(plainTraits(3, 1))
	h := s.members[1]
	for _, isRestarted := range []bool{true, false} {
		s.users.Go(func() { s.changeValue(s.admin, s.members[0], s.values[1], "set") })
		h.awaitNextRun()
		p := s.beginPeriod(wrongClock, nil)
		h.ClockOffset = 49 * time.Hour
		for range 2 {
			h.killAgent()
			h.startAgent()
			time.Sleep(time.Second)
		}
		h.ClockOffset = 0
		p.endPeriod()
		if isRestarted {
			h.killAgent()
			h.startAgent()
		}
		s.recoverCluster()
	}
}

// setAfterClocksWereAhead replaces a value that has a number from the future. The link is so slow that the agent asks
// both keepers.
//
// Past fault: On a slow link with two keepers, `set` failed if the stored value had a higher number.
func (s *step) setAfterClocksWereAhead() {
	t := plainTraits(3, 2)
	t.roundTrip = time.Second
	s.foundCluster(t)
	p := s.beginPeriod(wrongClock, nil)
	setClocks(s.allMachines(), 49*time.Hour)
	time.Sleep(detectionTime)
	s.changeValue(s.admin, s.members[0], s.values[0], "wait")
	setClocks(s.allMachines(), 0)
	p.endPeriod()
	time.Sleep(detectionTime)
	if r := s.changeValue(s.admin, s.members[2], s.values[0], "set"); r.code != 0 {
		s.failf("set works without faults", "got %v", r)
	}
	s.recoverCluster()
}

// finishRotationWithClocksAhead sets all clocks ahead while a rotation waits for a frozen host. That host rejects the
// statement that puts the epoch into use, so the keeper must rotate again.
//
// Past fault: A host kept its old epoch for hours if all clocks had jumped ahead during a rotation.
func (s *step) finishRotationWithClocksAhead() {
	s.foundCluster(plainTraits(3, 1))
	frozen := s.members[2]
	s.fault.Go(func() {
		defer s.beginPeriod(paused, frozen).endPeriod()
		frozen.Pause(detectionTime)
	})
	s.users.Go(s.rotateKeys)
	time.Sleep(time.Second)
	p := s.beginPeriod(wrongClock, nil)
	setClocks(s.allMachines(), 30*time.Minute) // too little for a rotation by age
	time.Sleep(detectionTime - 5*time.Second)
	setClocks(s.allMachines(), 0)
	p.endPeriod()
	s.recoverCluster()
}

// correctClocksInQuery sets all clocks back while a handler is too slow for a query. The end of a query is no fault of
// the handler, so `status` must not warn.
//
// Past fault: If the clock was set back during a query, its deadline counted as a timeout of the handler.
func (s *step) correctClocksInQuery() {
	s.foundCluster(plainTraits(3, 1))
	h, t := s.members[0], s.newTask(0)
	t.slowHost = h
	p := s.beginPeriod(wrongClock, nil)
	setClocks(s.allMachines(), time.Minute)
	s.users.Go(func() { s.askAgent(h, "query", "--timeout=3s", "ask", t.payload) })
	h.awaitNextRun()
	setClocks(s.allMachines(), 0)
	p.endPeriod()
	time.Sleep(detectionTime)
	s.recoverCluster()
}

// fireDuringClockJump fires an event while the clock of a running host is 2 hours ahead. Another host misses the event,
// and starts with such a clock. Each must run the event afterwards, or a command must report the loss.
func (s *step) fireDuringClockJump() {
	s.foundCluster(plainTraits(3, 1))
	keeper, running, starting := s.members[0], s.members[1], s.members[2]
	time.Sleep(saveTime)
	starting.cutPower()
	p, wrong := s.beginPeriod(wrongClock, nil), []machine{running.machine, starting.machine}
	setClocks(wrong, 2*time.Hour)
	e := s.fireWork(keeper, filter{}, waitNone)
	starting.startAgent()
	time.Sleep(20 * time.Second)
	setClocks(wrong, 0)
	p.endPeriod()
	s.awaitHealing()
	s.awaitPromise("accepted events run", recoveryTime, func() error {
		for h, state := range s.askOutcome(keeper, e) {
			if !e.hasBegunOn(h) && state != stateNotRun {
				return fmt.Errorf("%s has not run the event, and reports %q", h.name, state)
			}
		}
		return nil
	})
}

// correctSlowClock sets a clock so far back that the host rejects the certificates of all members. The host must accept
// them again as soon as its clock is right.
//
// Past fault: After the correction of its clock, a host rejected members for up to a minute.
func (s *step) correctSlowClock() {
	s.foundCluster(plainTraits(3, 1))
	h := s.members[0]
	p := h.beginTrouble(wrongClock)
	h.ClockOffset = -49 * time.Hour
	time.Sleep(time.Minute) // until just after the check of credentials
	h.ClockOffset = 0
	p.endPeriod()
	time.Sleep(goodHealingTime)
	s.awaitPromise("queries are answered", 0, func() error { return s.verifyQuery(h) })
}

// rotateWithClocksBehind lets the keeper rotate while all clocks are days behind, and a host cannot store the epoch.
//
// Past fault: After the correction of all clocks, a keeper waited 20 s for a host that rejected the date of its epoch.
func (s *step) rotateWithClocksBehind() {
	t := plainTraits(3, 1)
	t.isAged = true
	s.foundCluster(t)
	keeper, full := s.members[0], s.members[2]
	_, before := keeper.listEpochs()
	clocks, disk := s.beginPeriod(wrongClock, nil), full.beginTrouble(fullDisk)
	full.Disk.IsFull = true
	setClocks(s.allMachines(), -49*time.Hour)
	s.awaitPromise("epochs from the future are replaced", recoveryTime, func() error {
		if _, primary := keeper.listEpochs(); primary == before {
			return fmt.Errorf("%s uses %v", keeper.name, primary)
		}
		return nil
	})
	setClocks(s.allMachines(), 0)
	full.killAgent()
	full.Disk.IsFull = false
	full.startAgent()
	clocks.endPeriod()
	disk.endPeriod()
	s.awaitHealing()
}

// renewWithClocksAhead lets all hosts renew their certificates and sign records while all clocks are 20 days ahead.
func (s *step) renewWithClocksAhead() {
	s.foundCluster(plainTraits(3, 1))
	p := s.beginPeriod(wrongClock, nil)
	setClocks(s.allMachines(), 20*day)
	time.Sleep(detectionTime)
	setClocks(s.allMachines(), 0)
	p.endPeriod()
	s.recoverCluster()
}

// restartAfterClocksWereAhead restarts a host, whose new record then lies between two records of its earlier run.
//
// Past fault: After all clocks had been ahead, members reported a restarted host as a copy.
func (s *step) restartAfterClocksWereAhead() {
	s.renewWithClocksAhead()
	s.members[1].killAgent()
	s.members[1].startAgent()
	time.Sleep(s.healingTime())
	s.awaitPromise("status is true", recoveryTime, func() error { return s.verifyStatus(s.members[0]) })
}

// promoteAfterClocksWereAhead gives a host a keeper's certificate, which has an earlier date than its present one.
//
// Past fault: After all clocks had been ahead, a host that became a keeper ignored its new certificate.
func (s *step) promoteAfterClocksWereAhead() {
	s.renewWithClocksAhead()
	s.signTrustList()
	s.recoverCluster()
}

// failRenewalWithClockAhead sets the clock of a host back while the host waits to repeat a renewal.
//
// Past fault: If its clock was set back after a failed renewal, a host did not try again for as long.
func (s *step) failRenewalWithClockAhead() {
	s.foundCluster(plainTraits(3, 1))
	h := s.members[2]
	s.cutOffDuring(h, func() {
		s.passWeeks(3)
		defer h.beginTrouble(wrongClock).endPeriod()
		h.ClockOffset = time.Hour
		time.Sleep(detectionTime)
		h.ClockOffset = 0
	})
	s.recoverCluster()
}

// startExpiredByWrongClock starts a host whose renewal is due, with a clock that is past the expiry of its certificate.
//
// Past fault: When the clock was right again, the agent still waited for the renewal of an expired certificate.
func (s *step) startExpiredByWrongClock() {
	t := plainTraits(3, 1)
	t.isAged = true
	s.foundCluster(t)
	h := s.members[2]
	time.Sleep(saveTime)
	h.cutPower()
	s.passWeeks(1)
	p := h.beginTrouble(wrongClock)
	h.ClockOffset = 30 * day
	h.startAgent()
	time.Sleep(time.Second / 2)
	h.ClockOffset = 0
	p.endPeriod()
	s.recoverCluster()
}

// restartWithEventFromFuture corrects all clocks during a restart. The stored event is not valid yet, and must not
// count as an event without a handler.
//
// Past fault: After a restart with a clock that was set back, a stored event counted as "no handler".
func (s *step) restartWithEventFromFuture() {
	s.foundCluster(plainTraits(1, 1))
	h := s.members[0]
	p := s.beginPeriod(wrongClock, nil)
	setClocks(s.allMachines(), 2*time.Hour)
	time.Sleep(detectionTime)
	s.users.Go(func() { s.fireEvent(s.admin, h, s.newEvent("ship", filter{}), waitDone) })
	time.Sleep(time.Second / 2) // coalescing still holds the event
	h.cutPower()
	setClocks(s.allMachines(), 0)
	p.endPeriod()
	h.startAgent()
	s.recoverCluster()
}

// coalesceWithEventFromFuture corrects all clocks while coalescing holds an event, and fires another event of its name.
//
// Past fault: The first event replaced the second and was then refused as not yet valid, so neither ran.
func (s *step) coalesceWithEventFromFuture() {
	s.foundCluster(plainTraits(1, 1))
	h := s.members[0]
	p := s.beginPeriod(wrongClock, nil)
	setClocks(s.allMachines(), 2*time.Hour)
	time.Sleep(detectionTime)
	s.fireEvent(s.admin, h, s.newEvent("ship", filter{}), waitNone)
	setClocks(s.allMachines(), 0)
	p.endPeriod()
	valid := s.newEvent("ship", filter{})
	s.fireEvent(s.admin, h, valid, waitNone)
	s.recoverCluster()
	s.expectf("accepted events run", valid.hasBegunOn(h), "%s has not run the valid event", h.name)
}

// removeEpochWithClocksAhead removes an epoch while all clocks are ahead and a host is off. That host later rejects the
// statement, so the keeper must rotate again.
//
// Past fault: A host kept an old epoch if its removal was signed while all clocks were ahead.
func (s *step) removeEpochWithClocksAhead() {
	s.foundCluster(plainTraits(3, 1))
	keeper, h := s.members[0], s.members[2]
	s.callAgent(s.admin, keeper, "keys", "install")
	s.callAgent(s.admin, keeper, "keys", "use")
	h.killAgent()
	p := s.beginPeriod(wrongClock, nil)
	setClocks(s.allMachines(), 30*time.Minute) // too little for a rotation by age
	time.Sleep(detectionTime)
	s.callAgent(s.admin, keeper, "keys", "remove", "1")
	setClocks(s.allMachines(), 0)
	p.endPeriod()
	h.startAgent()
	s.recoverCluster()
}
