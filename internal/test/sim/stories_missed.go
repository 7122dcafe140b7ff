//go:build linux

package sim

import (
	"slices"
	"sync"
	"time"
)

// missEventInFirstRun cuts a new host off until an event has expired, and then fires another payload.
//
// Past faults: A host that had never restarted reported no missed event. Any later payload cleared the warning.
func (s *step) missEventInFirstRun() {
	s.foundCluster(plainTraits(3, 1))
	origin, h := s.members[0], s.members[2]
	s.cutOffDuring(h, func() {
		s.fireShortEvent(s.admin, "purge", h)
		time.Sleep(2 * shortTTL)
	})
	s.awaitHealing()
	s.expectExpiryWarning(h, true)
	s.fireEvent(s.admin, origin, s.newEvent("purge", filter{}), waitDone)
	s.awaitHealing()
	s.expectExpiryWarning(h, true)
}

// resumeWithClockBehind fires an event while a machine is frozen. An hour passes for all other machines, and then the
// machine resumes with its clock where it stopped.
//
// Past fault: A resumed machine ran an event that had expired on all other hosts.
func (s *step) resumeWithClockBehind() {
	s.foundCluster(plainTraits(3, 1))
	h := s.members[2]
	others := slices.DeleteFunc(s.allMachines(), func(m machine) bool { return m == h.machine })
	e := s.newEvent("purge", filter{node: h.name})
	e.ttl = defaultTTL
	clockPeriod := s.beginPeriod(wrongClock, nil)
	s.cutOffDuring(h, func() {
		defer s.beginPeriod(paused, h).endPeriod()
		var frozen sync.WaitGroup
		frozen.Go(func() { h.Pause(time.Minute) })
		s.fireEvent(s.admin, s.members[0], e, waitNone)
		time.Sleep(time.Minute / 2)
		setClocks(others, time.Hour)
		frozen.Wait()
	})
	time.Sleep(2 * time.Minute)
	s.expectf("expired events do not start", !e.hasBegunOn(h), "%s has run %d with a slow clock", h.name, e.number)
	h.setClock(time.Hour)
	clockPeriod.endPeriod()
	s.awaitHealing()
	s.expectf("expired events do not start", !e.hasBegunOn(h), "%s has run %d after the correction", h.name, e.number)
	s.expectExpiryWarning(h, true)
}
