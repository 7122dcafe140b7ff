//go:build linux

package sim

import (
	"syscall"
	"time"
)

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

// rebootOnlyPublicHost shuts down the only host that accepts connections, and starts it again. Its members list it as
// left. They must dial it anyway, because it cannot dial them.
func (s *step) rebootOnlyPublicHost() {
	s.foundCluster(plainTraits(3, 1))
	h := s.members[0]
	for _, member := range s.members[1:] {
		member.stopAgent(syscall.SIGTERM)
		member.IsBehindNAT, s.traits.hasNAT = true, true
		member.startAgent()
	}
	time.Sleep(saveTime)
	h.stopAgent(syscall.SIGINT)
	time.Sleep(detectionTime)
	h.startAgent()
	s.awaitPromise("members are alive", 2*reunionTime, s.verifyAllMembers)
	s.recoverCluster()
}
