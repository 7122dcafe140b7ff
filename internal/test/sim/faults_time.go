//go:build linux

package sim

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// maxSkew keeps any two skewed clocks within the tolerance of 2 minutes.
const maxSkew = 55 * time.Second

// skewClock sets the clock of a host or of the administrator slightly wrong.
func (s *step) skewClock() {
	h, offset := s.pickHost(), s.upTo(2*maxSkew)-maxSkew
	s.injectFault(s.hosts[0], clockGroup, func() {
		m := pick(s, h.machine, h.machine, s.admin.machine)
		m.setClock(offset)
		s.holdPeriod(m.beginTrouble(skewedClock), false, fmt.Sprintf("%s: the clock is wrong by %v", m.name, offset))
		m.setClock(0)
	})
}

// setClock changes the offset of a clock. After a jump ahead, the agent replaces its traffic keys, as after a snapshot.
func (m machine) setClock(offset time.Duration) {
	if offset > m.ClockOffset {
		m.beginTrouble(clockJump).endPeriod()
	}
	m.ClockOffset = offset
}

// breakClocks sets the clock of a host very wrong, or all clocks, like a wrong time server.
func (s *step) breakClocks() {
	h := s.pickHost()
	machines := []machine{h.machine}
	if s.oneIn(2) {
		h, machines = nil, s.allMachines()
	}
	offset := pick(s, -49*time.Hour, -time.Hour, 2*time.Hour, 49*time.Hour, 20*day)
	if s.activeBans > 0 || s.hasOpenEviction() {
		offset = min(offset, maxRevocationAhead-day)
	}
	s.injectFault(s.hosts[0], clockGroup, func() {
		defer setClocks(machines, 0)
		setClocks(machines, offset)
		s.holdTrouble(wrongClock, h, fmt.Sprint("the clock is wrong by ", offset))
	})
}

func (w *world) allMachines() []machine {
	all := []machine{w.admin.machine}
	for _, h := range w.hosts {
		all = append(all, h.machine)
	}
	if w.ci != nil {
		all = append(all, w.ci.machine)
	}
	return all
}

func setClocks(machines []machine, offset time.Duration) {
	for _, m := range machines {
		m.ClockOffset = offset
	}
}

const (
	// frozenTime is the time between two visits while weeks pass. A certificate from an invitation is renewed 10 days
	// before its end at the latest.
	frozenTime = 9 * day
	awakeTime  = 30 * time.Second
)

// passRandomWeeks lets weeks pass. Hosts that are off, isolated or out of disk space stay so, except for keepers.
// Without such hosts, months may pass.
func (s *step) passRandomWeeks() {
	if s.hadTrouble(weeksPass, s.recoveredAt) {
		return // members forget a host that is away for 30 days
	}
	s.isRepairing = true
	s.releaseHolds(func(h *hold) bool { return !h.canLast })
	time.Sleep(awakeTime)
	s.isRepairing = false
	s.users.Wait()
	visits := pick(s, 1, 3, 3)
	if !s.hadTrouble(anyTrouble, time.Now()) && s.oneIn(8) {
		visits = 12
	}
	s.passWeeks(visits)
	s.inviteHost()
}

// passWeeks freezes all hosts for frozenTime and lets them run for awakeTime, several times.
func (s *step) passWeeks(visits int) {
	s.sayf("%d days pass", time.Duration(visits)*frozenTime/day)
	defer s.beginPeriod(weeksPass, nil).endPeriod()
	for _, h := range s.hosts {
		h.backup = nil // its certificates expire
		h.mayBeExpired = visits > 1 && h.hasTrouble(unreachable|fullDisk)
	}
	for range visits {
		s.freezeHosts(frozenTime)
		time.Sleep(awakeTime)
		s.renewClients()
	}
}

// freezeHosts freezes all hosts for d.
func (w *world) freezeHosts(d time.Duration) {
	defer w.beginPeriod(paused, nil).endPeriod()
	var frozen sync.WaitGroup
	for _, h := range w.hosts {
		frozen.Go(func() { h.Pause(d) })
	}
	frozen.Wait()
}

// renewClients uses each client, because a client is renewed when it is used.
func (w *world) renewClients() {
	w.askAgent(w.members[0], "members")
	w.members[0].runCommand("", "members")
	if w.ci != nil {
		w.ci.runCommand("", addressTo(w.members[0], []string{"get"})...)
	}
}

// timeUntilThaw returns how long to wait before a frozen host may run again.
func (w *world) timeUntilThaw() time.Duration {
	isFreeze := func(p *period) bool { return p.trouble == paused && p.machine == nil && p.isOpen() }
	if i := slices.IndexFunc(w.periods, isFreeze); i >= 0 {
		return max(time.Second, time.Until(w.periods[i].from.Add(frozenTime)))
	}
	return time.Second
}
