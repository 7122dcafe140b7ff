//go:build linux

package sim

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// This file has the stories of past faults with evictions.

// evictClientInRun evicts a client during an idempotent run for its event, and kills the agent. The agent must not
// repeat the run, and must report that the run had begun.
//
// Past fault: An interrupted idempotent run counted as "not run" if its client was evicted.
func (s *step) evictClientInRun() {
	s.foundCluster(plainTraits(3, 1))
	keeper, h, c := s.members[0], s.members[1], s.ci
	e := s.newEvent("again", filter{node: h.name})
	e.slowHost = h
	s.fireEvent(c, h, e, waitBriefly)
	s.evictIdentity(s.beginClientEviction(c), keeper)
	h.killAgent()
	h.startAgent()
	time.Sleep(3 * time.Second)
	if state := s.askOutcome(h, e)[h]; state != stateRestarted {
		s.failf("interrupted runs are reported", "got %q on %s, want %q", state, h.name, stateRestarted)
	}
	s.recoverCluster()
}

// evictWithSkewedKeeper evicts a new client whose issuer has a clock that is ahead, within the tolerance.
func (s *step) evictWithSkewedKeeper() {
	s.foundCluster(plainTraits(3, 2))
	s.members[0].beginTrouble(skewedClock)
	s.members[0].ClockOffset = maxSkew
	c := s.enrollClient("guest", "event:*")
	time.Sleep(20 * time.Second)
	s.evictIdentity(s.beginClientEviction(c), s.members[1])
	s.tryEvictedClient(c, s.members[2])
}

// evictWithoutSkewedIssuer evicts a new client while its issuer is off. The issuer's clock runs ahead. The other keeper
// lacks the enrollment. The eviction must lock the client out anyway, and block its name for a while.
//
// Past fault: A new client of a silent keeper survived its eviction.
func (s *step) evictWithoutSkewedIssuer() {
	s.foundCluster(plainTraits(3, 2))
	issuer, keeper := s.members[0], s.members[1]
	issuer.beginTrouble(skewedClock)
	issuer.ClockOffset = maxSkew
	keeper.killAgent()
	c := s.enrollClient("guest", "event:*")
	issuer.killAgent()
	keeper.startAgent()
	time.Sleep(time.Second)
	e := s.beginClientEviction(c)
	s.evictIdentity(e, keeper)
	invite := s.askAgent(keeper, "invite", "client", c.name, "--grant=admin")
	s.expectf("evictions succeed", strings.Contains(e.output, "you can reuse the name") &&
		strings.Contains(invite.stderr, "cannot be reused until"), "got %s and %v, want a time", e.output, invite)
	r := s.fireEvent(c, keeper, s.newEvent("work", filter{}), waitNone)
	s.expectf("evicted clients are refused", r.code == exitRefused, "got %v, want a refusal", r)
}

// cutPowerAfterEviction checks that a host which has confirmed an eviction enforces it without any other host.
func (s *step) cutPowerAfterEviction() {
	s.foundCluster(plainTraits(3, 1))
	h, c := s.members[2], s.ci
	s.evictIdentity(s.beginClientEviction(c), s.members[0])
	for _, member := range s.members {
		member.cutPower()
	}
	h.startAgent()
	time.Sleep(2 * startTime)
	s.tryEvictedClient(c, h)
}

// evictInRotation evicts a host that has installed the next epoch. The cluster must never use that epoch.
func (s *step) evictInRotation() {
	s.foundCluster(plainTraits(3, 1))
	s.checkExitCode("keys install", s.callAgent(s.admin, s.members[0], "keys", "install"), 0)
	s.evictIdentity(s.beginHostEviction(s.members[2]), s.members[0])
}

// evictWithoutKeeper evicts a host with the root key while the only keeper is off. That keeper must replace the epoch
// when it returns.
func (s *step) evictWithoutKeeper() {
	s.foundCluster(plainTraits(3, 1))
	s.carryRootKey(s.admin.machine)
	s.switchOffOneOf(s.keepers())
	at, e := s.members[1], s.beginHostEviction(s.members[2])
	s.callAgent(s.admin, at, withRootKey("evict", "node", e.name)...)
	e.confirmedAt[at] = time.Now()
	s.recoverCluster()
}

// evictIssuer evicts the keeper that has enrolled a host. That host must renew its certificate, so that a new host
// accepts it.
func (s *step) evictIssuer() {
	s.foundCluster(plainTraits(2, 2))
	s.mustGrow(s.enrollHost(s.members[1]))
	time.Sleep(goodHealingTime)
	s.evictIdentity(s.beginHostEviction(s.members[1]), s.members[0])
	s.mustGrow(s.enrollHost(s.members[0]))
	s.recoverCluster()
}

// missEventOfEvictedClient lets a host miss an event that expires, and whose client is evicted. The members still have
// that event, so `status` must not report it as lost.
//
// Past fault: `status` reported the expired event of an evicted client as lost.
func (s *step) missEventOfEvictedClient() {
	s.foundCluster(plainTraits(2, 1))
	keeper := s.members[0]
	s.fireWork(keeper, filter{}, waitDone)
	s.switchOffOneOf(s.members[1:])
	s.callAgent(s.ci, keeper, "event", "--no-wait", "--ttl=10s", "unhandled")
	s.fireWork(keeper, filter{}, waitNone)
	s.evictIdentity(s.beginClientEviction(s.ci), keeper)
	time.Sleep(detectionTime)
	s.endFaults()
	time.Sleep(recoveryTime) // a gap counts as a loss after a minute
	s.recoverCluster()
}

// administerFarKeepers uses keepers with round trips of a second. Each keeper must list the clients of the other
// keeper, and many simultaneous bans must all succeed.
//
// Past fault: On slow links, `pki list` omitted the clients of other keepers, and some of many simultaneous evictions
// failed.
func (s *step) administerFarKeepers() {
	t := plainTraits(3, 2)
	t.roundTrip = time.Second
	s.foundCluster(t)
	time.Sleep(time.Minute) // the first exchange of enrollments ends
	s.enrollClient("guest", "event:*")
	for _, keeper := range s.keepers() {
		r := s.askAgent(keeper, "pki", "list")
		s.expectf(commandsWork, strings.Contains(r.stdout, "guest"), "got %v at %s, want the guest", r, keeper.name)
	}
	for i := range 14 {
		s.users.Go(func() {
			s.checkExitCode("ban", s.callAgent(s.admin, s.members[0], "ban", "node", fmt.Sprint("x", i)), 0)
		})
	}
	s.users.Wait()
}

// evictWithRivalKeeper evicts hosts at a keeper that is briefly cut off, while the other keeper rotates. The rival's
// epoch wins half of these ties, and the evicted host has that epoch.
//
// Past fault: `evict` succeeded although the epoch of another keeper had won, which the evicted host had.
func (s *step) evictWithRivalKeeper() {
	s.foundCluster(plainTraits(3, 2))
	rival, keeper := s.members[0], s.members[1]
	for range 20 {
		h := s.enrollHost(rival)
		time.Sleep(2 * s.healingTime())
		_, before := keeper.listEpochs()
		s.cutOffDuring(keeper, func() {
			s.users.Go(func() { s.callAgent(s.admin, rival, "keys", "rotate") })
			s.users.Go(func() { s.evictIdentity(s.beginHostEviction(h), keeper) })
			time.Sleep(3 * time.Second)
		})
		s.users.Wait()
		if _, after := keeper.listEpochs(); after.Number > before.Number+1 {
			return
		}
	}
	s.failf("evictions replace the key at once", "got no second rotation in 20 ties, want one after each lost tie")
}

// cutPowerAfterClientEviction loses the unsynced results of an event that no restart delivers again. The host must
// still report that the runs had begun.
//
// Past fault: A power cut just after the eviction of a client removed the record of its runs.
func (s *step) cutPowerAfterClientEviction() {
	s.foundCluster(plainTraits(3, 1))
	h := s.members[0]
	for range 4 { // a power cut may spare unsynced data
		s.fireWork(h, filter{}, waitDone)
		time.Sleep(3 * time.Second)
		c, e := s.ci, s.newEvent("work", filter{node: h.name})
		e.slowHost = h
		s.fireEvent(c, h, e, waitNone)
		time.Sleep(10 * time.Millisecond)
		s.users.Go(func() { s.evictIdentity(s.beginClientEviction(c), h) })
		time.Sleep(50 * time.Millisecond)
		h.cutPower()
		h.startAgent()
		time.Sleep(3 * time.Second)
		s.askOutcome(h, e)
		s.recoverCluster()
	}
}

// returnToEvictedKeeper starts a host with an expired certificate while only an evicted keeper answers. Members would
// refuse a certificate from that keeper for ever.
//
// Past fault: An evicted keeper renewed an expired host, which members then refused for ever.
func (s *step) returnToEvictedKeeper() {
	t := plainTraits(3, 2)
	t.isAged = true
	s.foundCluster(t)
	keeper, evicted, h := s.members[0], s.members[1], s.members[2]
	time.Sleep(saveTime)
	h.cutPower()
	s.evictIdentity(s.beginHostEviction(evicted), keeper)
	s.passWeeks(3)
	s.cutOffDuring(keeper, func() {
		h.startAgent()
		time.Sleep(10 * time.Second)
	})
	s.recoverCluster()
}

// evictAfterFastKeeper lets the only keeper issue two clients while its clock is 10 minutes ahead. After the correction
// of that clock, it evicts the first client by name, and the second client by its token.
//
// Past fault: Clients and guests from a time with fast clocks survived their eviction.
func (s *step) evictAfterFastKeeper() {
	const offset = 10 * time.Minute
	s.foundCluster(plainTraits(3, 1))
	keeper, secrets := s.members[0], make(map[string]string)
	keeper.Do(func() { must(os.MkdirAll(os.TempDir(), 0o700)) })
	wrong := keeper.beginTrouble(wrongClock)
	keeper.ClockOffset = offset
	for _, name := range []string{"by-name", "by-token"} {
		secrets[name] = keeper.mustRun("", "pki", "issue", "client", name, "--grant=event:*", "--out=-")
	}
	keeper.ClockOffset = 0
	wrong.endPeriod()
	time.Sleep(time.Minute)
	text := s.admin.mustRun("", "evict", "by-name")
	s.expectf("evictions succeed", !strings.Contains(text, "key."), "got %q, want only names", text)
	s.admin.mustRun("", "invite", "client", "by-name", "--grant=admin") // the name is free
	var report struct{ Identities []identity }
	keeper.runCommand("", "--json", "pki", "list").decodeJSON(&report)
	i := slices.IndexFunc(report.Identities, func(one identity) bool { return one.Name == "by-token" })
	s.admin.mustRun("", "evict", "token."+report.Identities[i].Token)
	time.Sleep(offset)
	for name, secret := range secrets {
		m := s.addMachine(name)
		m.mustRun(secret, "enroll", "--rpc-addr", keeper.rpcAddress())
		s.expectRefusal(m, s.members[1])
	}
}

// evictTwoHostsAtOnce evicts a second host while the rotation for the first host waits for a member with a full disk.
// The second host has the epoch of that rotation, so its eviction needs a further rotation.
func (s *step) evictTwoHostsAtOnce() {
	s.foundCluster(plainTraits(4, 1))
	keeper, slow, first, second := s.members[0], s.members[1], s.members[2], s.members[3]
	s.beginPeriod(fullDisk, slow)
	slow.Disk.IsFull = true
	s.users.Go(func() { s.evictIdentity(s.beginHostEviction(first), keeper) })
	time.Sleep(25 * time.Second)
	s.evictIdentity(s.beginHostEviction(second), keeper)
	s.users.Wait()
}
