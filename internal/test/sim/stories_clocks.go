//go:build linux

package sim

import "time"

// This file has the stories of past faults with wrong clocks.

// setWithWrongClock sets a value while all clocks are 20 days ahead and a host is off. Later sets must work.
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

// startWithClockAhead starts a host whose clock is days ahead, after it has run events that are still valid.
func (s *step) startWithClockAhead() {
	s.foundCluster(plainTraits(3, 1))
	h := s.members[1]
	for _, lead := range []time.Duration{49 * time.Hour, 20 * day} {
		s.fireWork(s.members[0], filter{}, waitDone)
		h.cutPower()
		p := s.beginPeriod(wrongClock, nil)
		h.ClockOffset = lead
		h.startAgent()
		time.Sleep(detectionTime)
		h.killAgent()
		h.ClockOffset = 0
		p.endPeriod()
		h.startAgent()
		time.Sleep(detectionTime)
	}
	s.recoverCluster()
}
