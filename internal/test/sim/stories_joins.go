//go:build linux

package sim

import "time"

// joinWithDeadAddress adds a host whose invitation has the address of a host that is off. The new host must list that
// host before its dial has timed out.
func (s *step) joinWithDeadAddress() {
	s.foundCluster(plainTraits(3, 1))
	keeper, away := s.members[0], s.members[2]
	time.Sleep(saveTime)
	away.cutPower()
	for _, h := range s.members[:2] {
		h.killAgent() // memberlist forgets the host that is off
	}
	keeper.startAgent()
	time.Sleep(2 * time.Second)
	h := s.mustGrow(s.enrollHost(keeper))
	time.Sleep(time.Second)
	h.joinedAt = time.Now()
	s.fireWork(h, filter{}, waitReceived)
}
