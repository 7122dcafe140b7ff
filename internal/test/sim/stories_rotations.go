//go:build linux

package sim

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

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

// rotateByAge checks that a keeper replaces an old epoch without an operator.
func (s *step) rotateByAge() {
	s.foundCluster(plainTraits(3, 1))
	_, before := s.members[0].listEpochs()
	s.passWeeks(1)
	s.lastEpoch = before.Number + 1
	s.awaitPromise("one epoch is in use", 0, func() error { return s.verifyEpoch(s.members, false) })
}

// rotateAtTwoKeepers lets two keepers create epochs with one number. The loser must rotate again.
//
// Past fault: `keys rotate` succeeded with an epoch that had lost to another keeper's epoch.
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
	var reports [2]rotationReport
	isDecoded := results[0].decodeJSON(&reports[0]) && results[1].decodeJSON(&reports[1])
	latest := slices.MaxFunc(reports[:], func(a, b rotationReport) int { return cmp.Compare(a.Epoch, b.Epoch) })
	if !isDecoded || reports[0].Epoch == reports[1].Epoch || latest.Fingerprint != want.Fingerprint {
		s.failf("one epoch is in use", "got %v, want two epochs, and the fingerprint %s for the later epoch",
			results, want.Fingerprint)
	}
}

// missRepeatedRotation lets a keeper finish the epoch of another keeper, and then rotate again. One host confirms only
// the first of these epochs.
//
// Past fault: `keys rotate` showed the state that a host had reached for an earlier epoch.
func (s *step) missRepeatedRotation() {
	s.foundCluster(plainTraits(3, 2))
	keeper, rival, h := s.members[0], s.members[1], s.members[2]
	first, _ := s.changeKeys(rival, "install")
	time.Sleep(s.healingTime())
	s.cutOffDuring(h, func() {
		report, r := s.changeKeys(keeper, "rotate")
		if report.Epoch <= first.Epoch || !strings.Contains(r.stderr, h.name+": installed") {
			s.failf(rotationsAreTrue, "got %v, want a second epoch after %s has installed the first", r, h.name)
		}
	})
	s.recoverCluster()
}

// useEpochThatLoses lets a keeper activate its epoch, while members replace that epoch with another keeper's. Chance
// decides which epoch wins.
//
// Past fault: A keeper waited 20 s for members to use its epoch, which had just lost to another keeper's epoch.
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

// rotateWithAbsentHosts rotates without a dead host, and then also with a live host that cannot store the epoch.
//
// Past fault: `keys rotate` listed hosts as `done` that kept the old key.
func (s *step) rotateWithAbsentHosts() {
	s.foundCluster(plainTraits(4, 1))
	keeper, full, dead := s.members[0], s.members[1], s.members[2]
	dead.cutPower()
	time.Sleep(2 * detectionTime)
	s.changeKeys(keeper, "rotate")
	s.beginPeriod(fullDisk, full)
	full.Disk.IsFull = true
	s.changeKeys(keeper, "rotate")
	r := s.admin.runCommand("", "keys", "rotate")
	s.expectf(rotationsAreTrue, r.code == exitSilent && !strings.Contains(r.stdout, "done"),
		"got %v, want that no host is done", r)
}

// restoreKeeperLate restores the only keeper after two days. It replaces its overdue key before it meets a member.
//
// Past fault: A restored keeper and its members kept different keys.
func (s *step) restoreKeeperLate() {
	s.foundCluster(plainTraits(3, 1))
	keeper := s.members[0]
	s.backUp(keeper)
	for range 10 {
		s.changeKeys(keeper, "rotate")
	}
	for _, h := range s.members {
		h.cutPower()
	}
	time.Sleep(2 * day)
	s.cutOffDuring(keeper, func() {
		s.restoreBackup(keeper, keeper.backup)
		time.Sleep(15 * time.Second)
	})
	for _, h := range s.members {
		h.startAgent()
	}
	s.awaitPromise("one epoch is in use", s.healingTime(), func() error { return s.verifyEpoch(s.members, true) })
	s.recoverCluster()
}
