//go:build linux

package sim

import "time"

// lieWithReferences lets a member of a large cluster lie with offers, requests and indexes, while all hosts restart and
// change their tags. The other members must recover within the usual limits.
func (s *step) lieWithReferences() {
	t := plainTraits(12, 1)
	t.profile = "lan"
	s.foundCluster(t)
	withheld := 0
	s.members[1].OnWithheld = func() { withheld++ }
	time.Sleep(saveTime)
	for _, h := range s.members {
		h.cutPower()
	}
	for _, h := range s.members {
		h.startAgent()
	}
	s.awaitPromise("members are alive", s.healingTime(), s.verifyAllMembers)
	for i := range len(s.members) {
		s.users.Go(s.newStep(1 + i).changeTags)
	}
	s.recoverCluster()
	s.expectf("liars get requests", withheld > 0, "the liar has withheld no message, want some")
}
