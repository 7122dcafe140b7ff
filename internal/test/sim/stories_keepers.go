//go:build linux

package sim

import (
	"fmt"
	"slices"
	"time"
)

// This file has stories about keepers and long times.

// killRotatingKeeper kills a keeper as soon as another host has its new epoch. The other keeper must finish the
// rotation (threat N17).
func (s *step) killRotatingKeeper() {
	s.foundCluster(plainTraits(3, 2))
	keeper, others := s.members[0], s.members[1:]
	_, before := keeper.listEpochs()
	s.users.Go(func() { s.callAgent(s.admin, keeper, "keys", "rotate") })
	for tries := 0; ; tries++ {
		if held, _ := others[1].listEpochs(); len(held) > 1 {
			break
		} else if tries == 1000 {
			s.abortf("commands work without faults", "%s gets no new epoch", others[1].name)
		}
		time.Sleep(2 * time.Millisecond)
	}
	keeper.killAgent()
	s.lastEpoch = before.Number + 1
	s.awaitPromise("another keeper finishes a rotation", time.Minute, func() error {
		return s.verifyEpoch(others, true)
	})
	keeper.startAgent()
	s.recoverCluster()
}

// cutPowerAfterRotation checks that no host returns to the old epoch after `keys rotate` has succeeded.
func (s *step) cutPowerAfterRotation() {
	s.foundCluster(plainTraits(3, 1))
	_, before := s.members[0].listEpochs()
	if err := s.verifyRotation(); err != nil {
		s.abortf("commands work without faults", "%v", err)
	}
	for _, h := range s.members {
		h.endAgent(powerCut)
	}
	for _, h := range slices.Backward(s.members) {
		<-h.agent.Done
		h.startAgent()
		time.Sleep(time.Second)
		if held, _ := h.listEpochs(); len(held) != 1 || held[0].Number <= before.Number {
			s.failf("a rotation survives a power cut", "%s holds %v, want one epoch after %d",
				h.name, held, before.Number)
		}
	}
	s.recoverCluster()
}

// fillDiskOfKeeper evicts a host while the disk of the acting keeper is full, and interrupts the command. The other
// members must get a new epoch anyway.
func (s *step) fillDiskOfKeeper() {
	s.foundCluster(plainTraits(5, 3))
	full, victim := s.members[0], s.members[4]
	p := s.beginPeriod(fullDisk, full)
	full.Disk.IsFull = true
	s.beginHostEviction(victim)
	_, before := victim.listEpochs()
	s.admin.runFor(20*time.Millisecond, "", addressTo(s.members[1], []string{"evict", "node", victim.name})...)
	s.lastEpoch = before.Number + 1
	s.awaitPromise("revocations spread", 10*time.Second, func() error {
		return verifySame(s.members, "revocations", (*host).listRevocations)
	})
	s.awaitPromise("one epoch is in use", recoveryTime, func() error { return s.verifyEpoch(s.members[1:], false) })
	s.fireBurst()
	full.Disk.IsFull = false
	p.endPeriod()
	s.awaitPromise("one epoch is in use", 10*time.Second, func() error { return s.verifyEpoch(s.members, false) })
	s.recoverCluster()
}

// stopOnlyKeeper checks that set changes nothing while the only keeper is off for 10 minutes.
func (s *step) stopOnlyKeeper() {
	s.foundCluster(plainTraits(3, 1))
	s.members[0].killAgent()
	for range 10 {
		time.Sleep(time.Minute)
		v := s.values[0]
		if r := s.changeValue(s.admin, pick(s, s.members[1:]...), v, "set"); !v.changes[len(v.changes)-1].isRefused {
			s.failf("values need a keeper", "got %v, want that nothing was changed", r)
		}
	}
	s.members[0].startAgent()
	s.recoverCluster()
}

// isolateForFiveWeeks cuts a running host off until its certificate has expired and it has forgotten all members.
func (s *step) isolateForFiveWeeks() {
	s.foundCluster(plainTraits(3, 1))
	h := s.members[2]
	s.cutOffDuring(h, func() {
		time.Sleep(5 * detectionTime) // the 30 days until the host forgets a member begin at its failure
		s.passWeeks(4)
	})
	s.recoverCluster()
}

// passTwoYears checks that hosts and clients stay accepted through many renewals, also of the issuing keys. A new host
// must then get a value from the first day.
func (s *step) passTwoYears() {
	s.foundCluster(plainTraits(3, 2))
	s.changeValue(s.ci, s.members[0], s.values[1], "wait")
	for range 3 {
		s.passWeeks(27)
		s.recoverCluster()
	}
	s.mustGrow(s.enrollHost(s.members[1]))
	s.recoverCluster()
	if r := s.fireEvent(s.ci, s.members[3], s.newEvent("work", filter{}), waitDone); r.code != 0 {
		s.failf("honest clients stay accepted", "got %v", r)
	}
}

// rotateByAge checks that a keeper replaces an old epoch without an operator.
func (s *step) rotateByAge() {
	s.foundCluster(plainTraits(3, 1))
	_, before := s.members[0].listEpochs()
	s.passWeeks(1)
	s.lastEpoch = before.Number + 1
	s.awaitPromise("one epoch is in use", 0, func() error { return s.verifyEpoch(s.members, false) })
}

// restartAfterRenewal restarts a host after the end of its first certificate, while the only keeper is off.
func (s *step) restartAfterRenewal() {
	s.foundCluster(plainTraits(3, 1))
	s.passWeeks(4)
	s.members[0].cutPower()
	s.members[1].cutPower()
	s.members[1].startAgent()
	s.awaitPromise("renewals survive a power cut", goodHealingTime, func() error {
		return s.verifySameMembers(s.members[1:])
	})
}

// newWorstDayStory returns the story of a procedure in worst_days.go. A new host must be able to join afterwards.
func newWorstDayStory(procedure func(*step)) func(*step) {
	return func(s *step) {
		s.foundCluster(plainTraits(3, 1))
		s.changeValue(s.admin, s.members[0], s.values[1], "wait")
		procedure(s)
		s.recoverCluster()
		s.mustGrow(s.enrollHost(s.members[0]))
		s.awaitPromise("late hosts join", goodHealingTime, func() error { return s.verifyAgreement(s.members) })
	}
}

// rotateAtTwoKeepers lets two keepers create epochs with one number. Both commands must name the epoch that wins.
func (s *step) rotateAtTwoKeepers() {
	s.foundCluster(plainTraits(3, 2))
	time.Sleep(s.healingTime())
	var results [2]result
	s.cutOffDuring(s.members[1], func() {
		for i := range results {
			s.users.Go(func() { results[i] = s.callAgent(s.admin, s.members[i], "keys", "rotate") })
		}
		time.Sleep(3 * time.Second)
	})
	s.users.Wait()
	time.Sleep(s.healingTime())
	_, want := s.members[2].listEpochs()
	for _, r := range results {
		var got struct{ Fingerprint string }
		if !r.decodeJSON(&got) || got.Fingerprint != want.Fingerprint {
			s.failf("one epoch is in use", "got %v, want the fingerprint %s", r, want.Fingerprint)
		}
	}
}

// renewAfterEviction evicts the keeper that has signed a host's certificate. The host must replace that certificate at
// once, because clients refuse it.
func (s *step) renewAfterEviction() {
	s.foundCluster(plainTraits(3, 2))
	keeper, inviter := s.members[0], s.members[1]
	h := s.enrollHost(inviter)
	s.mustGrow(h)
	time.Sleep(2 * s.healingTime())
	s.evictIdentity(s.beginHostEviction(inviter), keeper)
	s.awaitPromise(commandsWork, 2*time.Second, func() error { return s.verifySameMembers([]*host{keeper, h}) })
}

// useEpochThatLoses lets a keeper activate its epoch, while members replace that epoch with another keeper's. Chance
// decides which epoch wins.
func (s *step) useEpochThatLoses() {
	s.foundCluster(plainTraits(3, 2))
	keeper, rival, h := s.members[0], s.members[1], s.members[2]
	for range 6 {
		s.cutOffDuring(rival, func() {
			s.users.Go(func() { s.callAgent(s.admin, rival, "keys", "install") })
			s.callAgent(s.admin, keeper, "keys", "install")
			s.users.Wait()
		})
		s.cutOffDuring(keeper, func() {
			s.users.Go(func() { s.callAgent(s.admin, keeper, "keys", "use") })
			s.callAgent(s.admin, rival, "join", h.Addr.String())
			time.Sleep(time.Second)
		})
		s.awaitHealing()
		s.users.Wait()
		s.callAgent(s.admin, keeper, "keys", "rotate")
	}
}

// banDuringSlowRotations bans three names while a member cannot store epochs. The last ban waits for two rotations.
func (s *step) banDuringSlowRotations() {
	s.foundCluster(plainTraits(2, 1))
	s.beginPeriod(fullDisk, s.members[1])
	s.members[1].Disk.IsFull = true
	for i := range 3 {
		s.users.Go(func() {
			r := s.callAgent(s.admin, s.members[0], "ban", "node", fmt.Sprint("x", i))
			s.expectf(commandsWork, r.code == exitSilent, "got %v, want a result without one member", r)
		})
		time.Sleep(time.Second)
	}
	s.users.Wait()
}
