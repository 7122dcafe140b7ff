//go:build linux

package sim

import "time"

// This file has the stories of past faults with evictions.

// evictClientInRun evicts a client during an idempotent run for its event, and kills the agent. The agent must not
// repeat the run, and must report that the run had begun.
func (s *step) evictClientInRun() {
	s.foundCluster(plainTraits(3, 1))
	keeper, h, c := s.members[0], s.members[1], s.ci
	e := s.newEvent("again", filter{node: h.name})
	e.slowHost = h
	s.fireEvent(c, h, e, waitReceived)
	s.ci, c.eviction = nil, s.beginEviction("client", c.name)
	s.evictIdentity(c.eviction, keeper)
	h.killAgent()
	h.startAgent()
	time.Sleep(3 * time.Second)
	if state := s.askOutcome(h, e)[h]; state != stateRestarted {
		s.failf("interrupted runs are reported", "got %q on %s, want %q", state, h.name, stateRestarted)
	}
	s.recoverCluster()
}
