//go:build linux

package sim

import (
	"fmt"
	"time"
)

// This file has stories about keepers and long times.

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
//
// Past fault: A running host that was cut off for over 30 days never renewed its certificate.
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

// renewAfterEviction evicts the keeper that has signed a host's certificate. The host must replace that certificate at
// once, because clients refuse it.
//
// Past fault: A host kept the certificate from an evicted keeper for up to 10 s, so clients refused it.
func (s *step) renewAfterEviction() {
	s.foundCluster(plainTraits(3, 2))
	keeper, inviter := s.members[0], s.members[1]
	h := s.enrollHost(inviter)
	s.mustGrow(h)
	time.Sleep(2 * s.healingTime())
	s.evictIdentity(s.beginHostEviction(inviter), keeper)
	s.awaitPromise(commandsWork, 2*time.Second, func() error { return s.verifySameMembers([]*host{keeper, h}) })
}

// banDuringSlowRotations bans three names while a member cannot store epochs. The last ban waits for two rotations.
//
// Past fault: If a member delayed rotations, the third of three simultaneous bans failed.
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
