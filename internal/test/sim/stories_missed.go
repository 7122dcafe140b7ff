//go:build linux

package sim

import "time"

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
