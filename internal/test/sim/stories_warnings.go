//go:build linux

package sim

import "time"

// failOnAnotherHost lets a job fail, and then restarts its host after a short and a long outage.
//
// Past fault: `status` on another host exited with 0 for some seconds after the failure, and after each restart.
func (s *step) failOnAnotherHost() {
	s.foundCluster(plainTraits(4, 1))
	at, h := s.members[0], s.members[2]
	expectWarning := func(when string) {
		report, r := s.askStatus(at)
		s.expectf("status is true", report.hasWarning(at, h, failureText), "no warning %s: %v", when, r)
	}
	e := s.newEvent("work", filter{})
	e.failingHost = h
	s.fireEvent(s.admin, at, e, waitDone)
	time.Sleep(time.Second)
	expectWarning("a second after the failure")

	for _, outage := range []time.Duration{0, 3 * time.Minute} {
		h.killAgent()
		time.Sleep(outage)
		h.startAgent()
		for range 30 {
			time.Sleep(time.Second)
			expectWarning("after an outage of " + outage.String())
		}
	}
	s.recoverCluster()
}
