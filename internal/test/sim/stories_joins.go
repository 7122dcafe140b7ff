//go:build linux

package sim

import "time"

// joinWithDeadAddress adds a host whose invitation has the address of a host that is off. The new host must list that
// host before its dial has timed out.
//
// Past fault: A new host omitted absent members until its last join address had timed out.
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
	s.fireWork(h, filter{}, waitBriefly)
}

// restartBehindNAT restarts all hosts except one, so that only that host stores their earlier incarnations. It must
// accept the new tags of a member, although neither host can dial the other.
//
// Past fault: After a restart behind NAT, another host behind NAT ignored the new tags.
func (s *step) restartBehindNAT() {
	s.foundCluster(plainTraits(3, 1))
	public, h, witness := s.members[0], s.members[1], s.members[2]
	h.IsBehindNAT, witness.IsBehindNAT, s.traits.hasNAT = true, true, true
	for range 4 { // a push/pull at the right moment also spreads the incarnation
		for range 6 {
			s.changeTagsOf(h)
		}
		time.Sleep(saveTime)
		s.cutOffDuring(witness, func() {
			public.killAgent()
			h.killAgent()
			public.startAgent()
			h.startAgent()
			time.Sleep(time.Second)
		})
		s.changeTagsOf(h)
		s.awaitHealing()
	}
}
