//go:build linux

package sim

import (
	"fmt"
	"syscall"
	"time"
)

// fastClock is beyond the tolerance, but an identity from that time is valid at once, because certificates are
// backdated.
const fastClock = 6 * time.Minute

// evictBusyThief evicts an administrator with its guests, while these guests keep inviting. The first guests may date
// from a time with fast clocks, and the thief may have pruned their keeper. After exit code 0, no guest may work.
func (s *step) evictBusyThief(hasFastClocks, isPruned bool) {
	keepers := s.keepers()
	t := &theft{step: s, evicter: keepers[0], other: keepers[len(keepers)-1]}
	var chain []machine
	extend := func(by machine, at *host) bool {
		name := fmt.Sprint("thief-", len(chain))
		guest := t.invite(&t.mustEnd, by, at, "client", name, "--grant=admin")
		if len(t.mustEnd) == len(chain) {
			return false
		}
		chain = append(chain, guest)
		return true
	}
	moveClocks := func(offset time.Duration) {
		if hasFastClocks {
			defer s.beginPeriod(wrongClock, nil).endPeriod()
			t.clockOffset = offset
			setClocks(append(s.allMachines(), chain...), offset)
			time.Sleep(2 * s.healingTime())
		}
	}
	moveClocks(fastClock)
	if !extend(s.admin.machine, t.evicter) || !extend(chain[0], t.other) {
		s.abortf("commands work without faults", "the thief has %d identities, want 2", len(chain))
	}
	moveClocks(0)
	if isPruned {
		t.other.stopAgent(syscall.SIGTERM)
		time.Sleep(s.healingTime())
		chain[0].mustRun("", addressTo(t.evicter, []string{"force-leave", "--prune", t.other.name})...)
	}
	s.users.Go(func() {
		for len(chain) < 8 && extend(chain[len(chain)-1], t.other) {
		}
	})
	time.Sleep(s.upTo(20 * s.traits.roundTrip))
	r := s.callAgent(s.admin, t.evicter, "evict", "thief-0", "--with-invited")
	s.users.Wait()
	tryChain := func() {
		for _, m := range chain {
			s.expectRefusal(m, pick(s, s.members...))
		}
	}
	if r.code == 0 {
		tryChain()
	}
	if isPruned {
		s.checkExitCode("evict", r, exitSilent)
		t.checkUnconfirmed()
		t.other.startAgent()
	}
	s.awaitPromise("thieves are evicted or named", recoveryTime, t.verifyIdentities)
	time.Sleep(s.healingTime())
	tryChain()
}

// Past fault (thief-with-fast-clocks): Clients and guests from a time with fast clocks survived their eviction.
//
// Past fault (thief-prunes-a-keeper): An eviction ignored a keeper that the attacker had pruned.
func busyThiefStory(hasFastClocks, isPruned bool) func(*step) {
	return func(s *step) {
		s.foundCluster(plainTraits(3, 2))
		s.evictBusyThief(hasFastClocks, isPruned)
		s.recoverCluster()
	}
}
