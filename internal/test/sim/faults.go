//go:build linux

package sim

import (
	"sync"
	"syscall"
	"time"
)

// A host has at most one fault of each group at a time.
const (
	runGroup     = "run"
	diskGroup    = "disk"
	networkGroup = "network"
	clockGroup   = "clock"
	handlerGroup = "handler"
	restoreGroup = "restore"
	tagsGroup    = "tags"
)

// injectFault calls f unless the host has a fault of the group. f returns when the fault is over.
func (s *step) injectFault(h *host, group string, f func()) {
	if !h.faults[group] {
		h.faults[group] = true
		f()
		delete(h.faults, group)
	}
}

func (s *step) pickDuration() time.Duration {
	return s.upTo(pick[time.Duration](s, 2, 10, 30, 90) * time.Second)
}

// holdTrouble announces a trouble of a host, or of all hosts if h is nil. It returns when the trouble is over.
func (s *step) holdTrouble(t trouble, h *host, description string) {
	name := "all hosts"
	if h != nil {
		name = h.name
	}
	s.holdPeriod(s.beginPeriod(t, h), t&(isolated|fullDisk) != 0 && !h.isKeeper, name+": "+description)
}

// holdPeriod ends a period after a random time. If canLast is true, the period may last while weeks pass.
func (s *step) holdPeriod(p *period, canLast bool, description string) {
	d := s.pickDuration()
	s.sayf("FAULT for %v on %s", d, description)
	s.holdFault(d, canLast)
	p.endPeriod()
	s.sayf("over on %s", description)
}

// keepDownFor starts the agent after d.
func (s *step) keepDownFor(h *host, d time.Duration) {
	s.holdFault(d, !h.isKeeper)
	h.startAgent()
}

func (s *step) stopRandomAgent() {
	h := s.pickHost()
	s.injectFault(h, runGroup, func() { s.stopFor(h, s.pickDuration()) })
}

// restartAgent stops an agent and starts it at once, like an upgrade.
func (s *step) restartAgent() {
	h := s.pickAgent()
	s.injectFault(h, runGroup, func() { s.stopFor(h, 0) })
}

// keepHostAway turns one host off until the end of the round, so that it misses many steps. It spares the keepers and
// the usual agent.
func (s *step) keepHostAway() {
	usual := s.usualAgent()
	others := s.membersWhere(func(h *host) bool { return !h.isKeeper && h != usual })
	if len(others) == 0 {
		return
	}
	h := pick(s, others...)
	s.injectFault(s.hosts[0], "absence", func() {
		s.injectFault(h, runGroup, func() {
			s.sayf("FAULT on %s until the end of the round: %s", h.name, powerCut)
			h.cutPower()
			s.keepDownFor(h, day)
		})
	})
}

func (s *step) stopFor(h *host, d time.Duration) {
	signal := pick(s, syscall.SIGTERM, syscall.SIGTERM, syscall.SIGINT)
	s.sayf("FAULT on %s for %v: the signal %q", h.name, d, signal)
	h.stopAgent(signal)
	s.keepDownFor(h, d)
}

// ending is a sudden end of an agent.
type ending string

const (
	killing        ending = "a kill"
	networkKilling ending = "a kill of the network process"
	powerCut       ending = "a power cut"
)

func (h *host) endAgent(how ending) {
	switch how {
	case killing:
		h.killAgent()
	case networkKilling:
		h.keepDown()
		if h.agent.Child == nil {
			h.agent.Kill()
		}
		h.agent.Child.Kill()
	case powerCut:
		h.cutPower()
	}
}

func (s *step) killRandomAgent() {
	s.crashAgent(s.pickHost(), pick(s, killing, killing, networkKilling))
}
func (s *step) cutPower()    { s.crashAgent(s.pickHost(), powerCut) }
func (s *step) cutAllPower() { s.endAgents(s.members, powerCut) }

// crashAgent ends an agent at once, or before one of its next changes of the disk.
func (s *step) crashAgent(h *host, how ending) {
	s.injectFault(h, runGroup, func() {
		d, changes, crashed := s.pickDuration(), s.IntN(30), make(chan struct{})
		end := func(when string) {
			h.Disk.BeforeChange = nil
			s.sayf("FAULT on %s for %v: %s%s", h.name, d, how, when)
			h.endAgent(how)
			close(crashed)
		}
		h.Disk.BeforeChange = func(operation, name string) {
			changes--
			if changes < 0 {
				end(" before: " + operation + " " + name)
			}
		}
		select {
		case <-crashed:
		case <-time.After(pick(s, 0, 5*time.Second)):
			if h.Disk.BeforeChange != nil {
				end("")
			}
		}
		<-h.agent.Done
		s.keepDownFor(h, d)
	})
}

// endAgents ends several agents at the same moment, and starts them one by one.
func (s *step) endAgents(hosts []*host, how ending) {
	var ended sync.WaitGroup
	for _, h := range hosts {
		d := s.upTo(10 * time.Second)
		ended.Go(func() {
			s.injectFault(h, runGroup, func() {
				s.sayf("FAULT on %s for %v: %s", h.name, d, how)
				h.endAgent(how)
				s.holdFault(d, false)
				h.startAgent()
			})
		})
	}
	ended.Wait()
}

func (s *step) pauseHost() {
	h := s.pickHost()
	s.injectFault(h, runGroup, func() {
		d := s.upTo(pick[time.Duration](s, 2, 20) * time.Second)
		s.sayf("FAULT on %s for %v: the machine is frozen", h.name, d)
		defer s.beginPeriod(paused, h).endPeriod()
		h.Pause(d)
	})
}

func (s *step) fillDisk() {
	h := s.pickHost()
	s.injectFault(h, diskGroup, func() {
		h.Disk.IsFull, h.Disk.FreePages = true, pick(s, 0, 0, s.IntN(6))
		s.holdTrouble(fullDisk, h, "a full disk")
		h.Disk.IsFull = false
	})
}

// maxSyncTime limits one sync of a slow disk.
const maxSyncTime = 2 * time.Second

func (s *step) slowDownDisk() {
	h := s.pickHost()
	s.injectFault(h, diskGroup, func() {
		usual := h.Disk.SyncTime
		h.Disk.SyncTime = pick(s, 100*time.Millisecond, maxSyncTime)
		s.holdTrouble(slowDisk, h, "a sync takes up to "+h.Disk.SyncTime.String())
		h.Disk.SyncTime = usual
	})
}

func (s *step) breakHandler() {
	h := s.pickHost()
	s.injectFault(h, handlerGroup, func() {
		h.isDeployBroken = true
		s.holdTrouble(brokenHandler, h, "each deploy fails")
		h.isDeployBroken = false
	})
}
