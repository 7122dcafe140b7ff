//go:build linux

package sim

import (
	"slices"
	"time"
)

// This file has the stories of hosts that are restored after all clocks were ahead.

// restoreBeforeEventIsValid fires an event while all clocks are ahead, and restores a host after their correction.
//
// Past fault: A restored host ran the event again when the clocks reached its date.
func (s *step) restoreBeforeEventIsValid() {
	const lead = 10 * time.Minute
	s.foundCluster(plainTraits(2, 1))
	h := s.members[1]
	b := h.takeArchive()
	p := s.beginPeriod(wrongClock, nil)
	setClocks(s.allMachines(), lead)
	time.Sleep(detectionTime)
	e := s.fireWork(s.members[0], filter{}, waitDone)
	setClocks(s.allMachines(), 0)
	p.endPeriod()
	restoredAt := time.Now()
	s.restoreBackup(h, b)
	time.Sleep(lead)
	s.recoverCluster()
	isRepeated := slices.ContainsFunc(h.started, func(r *run) bool {
		return r.runKey == (runKey{"work", e.number}) && r.startedAt.After(restoredAt)
	})
	s.expectf("a restored host repeats no event", !isRepeated, "%s has run the event again", h.name)
}

// setThroughRestoredKeeper sets a value at a member, while the restored keeper lacks the earlier value of that name.
// The earlier value has a number from the future.
//
// Past fault: `set` exited with 0, and the earlier value won.
func (s *step) setThroughRestoredKeeper() {
	s.foundCluster(plainTraits(2, 1))
	keeper, member, v := s.members[0], s.members[1], s.values[0]
	member.IsBehindNAT, s.traits.hasNAT = true, true
	b := keeper.takeArchive()
	p := s.beginPeriod(wrongClock, nil)
	setClocks(s.allMachines(), 2*time.Hour)
	time.Sleep(detectionTime)
	s.changeValue(s.admin, keeper, v, "wait")
	setClocks(s.allMachines(), 0)
	p.endPeriod()
	time.Sleep(detectionTime)
	s.restoreBackup(keeper, b)
	set := s.changeValue(s.admin, member, v, "set")
	s.awaitHealing()
	var report valueReport
	got := s.callAgent(s.admin, member, "get", v.name)
	isStored := got.decodeJSON(&report) && report.Value == "1"
	s.expectf("set reports the truth", isStored == (set.code == 0), "set ended with %v, and get with %v", set, got)
	s.recoverCluster()
}
