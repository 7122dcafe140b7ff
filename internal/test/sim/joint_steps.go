//go:build linux

package sim

import (
	"slices"
	"strconv"
	"sync"
	"time"
)

// In a joint step, all or most hosts do the same within jointSpread, and commands follow in the next seconds.
// A fleet is a cluster of fleetSize hosts with one short round, in which such steps are frequent.

const (
	jointSpread = 100 * time.Millisecond
	// followUpTime is the time after a joint step within which its commands begin.
	followUpTime = 3 * time.Second

	fleetSize  = 20
	fleetSteps = 6
	fleetPace  = 20 * time.Second // the longest pause between two steps
)

func listJointKinds() []kind {
	return []kind{
		{"all-tags", byUser, 4, (*step).changeAllTags},
		{"all-reload", byUser, 2, (*step).reloadAll},
		{"all-stop", fault, 3, (*step).stopAll},
		{"all-restart", fault, 2, (*step).restartAll},
		{"all-power-cut", fault, 2, (*step).cutPowerOfAll},
		{"all-renew", exclusive, 1, (*step).renewAll},
	}
}

// pickJointKinds returns count random kinds of joint steps, according to their weights.
func (s *step) pickJointKinds(count int) (lots []kind) {
	var all []kind
	for _, k := range listJointKinds() {
		all = append(all, slices.Repeat([]kind{k}, k.weight)...)
	}
	for range count {
		lots = append(lots, pick(s, all...))
	}
	return lots
}

// pickFleetKinds returns mostly joint steps, and some commands and faults that overlap with them.
func (s *step) pickFleetKinds() []kind {
	others := []string{
		"event", "set", "rollout", "rotate", "tags", "evict-host", "restart", "kill", "isolate", "split", "loss",
	}
	lots := s.pickJointKinds(2 * len(others))
	for _, name := range others {
		lots = append(lots, *findKind(name))
	}
	return lots
}

// pickMostHosts returns all members, or about two thirds of them.
func (s *step) pickMostHosts() []*host {
	hasAll := s.oneIn(2)
	return s.membersWhere(func(*host) bool { return hasAll || !s.oneIn(3) })
}

// actAtOnce calls act for each host at a random moment within spread, and waits for all calls.
func (s *step) actAtOnce(hosts []*host, spread time.Duration, act func(*host)) {
	var calls sync.WaitGroup
	for _, h := range hosts {
		delay := s.upTo(spread)
		calls.Go(func() {
			time.Sleep(delay)
			act(h)
		})
	}
	calls.Wait()
}

// followWithCommands begins two commands soon after the agents have started.
func (s *step) followWithCommands() {
	fireAndWait := func() { s.fireEvent(s.admin, s.pickAgent(), s.newEvent("work", filter{}), waitDone) }
	for range 2 {
		delay := startTime + jointSpread + s.upTo(pick(s, followUpTime/10, followUpTime))
		command := pick(s, fireAndWait, s.rollOutRandomly, s.askRandomQuery, s.askRandomOutcome, s.setRandomValue,
			s.getRandomValue, s.rotateKeys)
		s.users.Go(func() {
			time.Sleep(delay)
			command()
		})
	}
}

func (s *step) changeAllTags() {
	s.followWithCommands()
	s.changeTagsAtOnce(s.pickMostHosts())
}

// changeTagsAtOnce gives hosts new tags of equal length, and checks that these tags spread.
func (s *step) changeTagsAtOnce(hosts []*host) {
	begun, role := time.Now(), pick(s, roles...)
	var changed []*host
	s.actAtOnce(hosts, jointSpread, func(h *host) {
		if s.replaceTags(h, tags{"v": strconv.Itoa(len(h.tags)), "role": role}) {
			changed = append(changed, h)
		}
	})
	s.checkTagsSpread(changed, begun)
}

// reloadAll gives hosts a new program for the value deploy.
func (s *step) reloadAll() {
	s.followWithCommands()
	s.actAtOnce(s.pickMostHosts(), jointSpread, func(h *host) {
		if h.faults[restoreGroup] {
			return
		}
		next := h.settings.latest().value
		next.deployVersion++
		h.changeSettings(next)
		_ = s.reloadAgent(h) // after a failure, the next recovery reloads
	})
}

func (s *step) restartAll() {
	var followUp sync.Once
	hosts := s.pickMostHosts()
	s.sayf("FAULT on %d hosts: a restart", len(hosts))
	s.actAtOnce(hosts, jointSpread, func(h *host) {
		s.injectFault(h, runGroup, func() {
			h.stopOrderly()
			h.startAgent()
			followUp.Do(s.followWithCommands)
		})
	})
}

func (s *step) stopAll() { s.endMostAgents("a stop", (*host).stopOrderly) }

func (s *step) cutPowerOfAll() { s.endMostAgents(string(powerCut), (*host).cutPower) }

// endMostAgents ends agents at once, and starts them again later. Some machines take seconds longer for that.
func (s *step) endMostAgents(how string, end func(*host)) {
	hosts := slices.DeleteFunc(s.pickMostHosts(), func(h *host) bool { return h.faults[runGroup] })
	d := s.upTo(pick[time.Duration](s, 2, 20) * time.Second)
	s.sayf("FAULT on %d hosts for %v: %s", len(hosts), d, how)
	for _, h := range hosts {
		h.faults[runGroup] = true
	}
	if len(hosts) == 0 {
		return
	}
	s.actAtOnce(hosts, pick(s, jointSpread, jointSpread, followUpTime), end)
	s.holdFault(d, false)
	s.followWithCommands()
	called := pick(s, hosts...)
	s.actAtOnce(hosts, pick(s, jointSpread, followUpTime), func(h *host) {
		h.startAgent()
		delete(h.faults, runGroup)
		if h == called {
			s.users.Go(func() { s.waitAtStartingHost(h) })
		}
	})
}

// waitAtStartingHost runs a command that needs all hosts, as soon as an agent serves clients.
func (s *step) waitAtStartingHost(h *host) {
	time.Sleep(startTime + time.Millisecond)
	if s.oneIn(3) {
		s.deployRelease(s.admin, h, s.newRelease(byRollingSet, s.traits.stepSize()))
		return
	}
	s.fireEvent(s.admin, h, s.newEvent("work", filter{}), pick(s, waitBriefly, waitDone))
}

// renewalAge is an age at which each certificate from an invitation is due, and has not expired.
const renewalAge = 21 * day

// renewAll ends all faults, and freezes all hosts until their certificates are due. It needs new certificates.
func (s *step) renewAll() {
	if s.hadTrouble(weeksPass|wrongClock, s.begunAt) {
		return
	}
	s.endFaults()
	time.Sleep(awakeTime)
	s.users.Wait()
	s.sayf("%d days pass", renewalAge/day)
	defer s.beginPeriod(weeksPass, nil).endPeriod()
	for _, h := range s.hosts {
		h.backup = nil // its certificates are old
	}
	s.freezeHosts(renewalAge)
	s.followWithCommands()
	time.Sleep(awakeTime)
	s.renewClients()
	s.awaitPromise(allHostsRenew, renewalPause, s.verifyRenewals)
}
