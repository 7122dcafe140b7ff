//go:build linux

package sim

import (
	"fmt"
	"strings"
	"time"
)

// overtakeWithSlowClient fires two coalescing events through one origin. The second client's clock is behind. The first
// event comes late, because only the origin has its payload and is down. The host must skip that event.
//
// Past fault: The older event ran last, because its time of issue was later.
func (s *step) overtakeWithSlowClient() {
	s.foundCluster(plainTraits(3, 1))
	origin, h := s.members[1], s.members[2]
	time.Sleep(5 * time.Minute) // a host ignores an event whose date precedes its first start
	older, newer := s.newEvent("ship", filter{node: h.name}), s.newEvent("ship", filter{node: h.name})
	older.payload = fmt.Sprint(older.number, " ", strings.Repeat("x", maxInlinePayload))
	newer.payload = fmt.Sprint(newer.number)
	s.cutOffDuring(h, func() {
		s.fireEvent(s.ci, origin, older, waitNone)
		time.Sleep(time.Second)
		defer s.admin.beginTrouble(skewedClock).endPeriod()
		s.admin.ClockOffset = -52 * time.Second
		s.fireEvent(s.admin, origin, newer, waitNone)
		s.admin.ClockOffset = 0
		time.Sleep(time.Second)
		origin.killAgent()
	})
	time.Sleep(recoveryTime)
	s.expectf("accepted events run", newer.hasBegunOn(h), "%s has not run the newer event", h.name)
	origin.startAgent()
	time.Sleep(recoveryTime)
	if state := s.askOutcome(h, older)[h]; state != stateNotRun {
		s.failf("replaced events are reported", "got %q for the older event, want %q", state, stateNotRun)
	}
	s.recoverCluster()
}
