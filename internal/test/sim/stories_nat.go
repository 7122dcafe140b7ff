//go:build linux

package sim

import "time"

// restartOnlyPublicHost restarts and restores the only host that accepts connections, so quickly that no member lists
// it as failed. It must list the members behind NAT as alive again, although it cannot dial them.
func (s *step) restartOnlyPublicHost() {
	s.foundCluster(plainTraits(3, 1))
	h := s.members[0]
	s.members[1].IsBehindNAT, s.members[2].IsBehindNAT, s.traits.hasNAT = true, true, true
	time.Sleep(saveTime)
	s.backUp(h)
	for _, restart := range []func(){h.killAgent, h.cutPower, func() { s.restoreBackup(h, h.backup) }} {
		must(s.verifyRotation())
		restart()
		h.startAgent()
		s.awaitPromise("members are alive", 2*reunionTime, s.verifyAllMembers)
	}
	s.recoverCluster()
}
