//go:build linux

package sim

import (
	"os"
	"strings"
	"time"
)

// This file has stories about data that must survive a power cut. A disk keeps some unsynced writes by chance, so the
// stories cut the power several times.

// cutPowerAfterAccepting cuts the power of a host that has accepted an event which no other host has.
func (s *step) cutPowerAfterAccepting() {
	s.foundCluster(plainTraits(2, 1))
	origin, target := s.members[0], s.members[1]
	time.Sleep(saveTime)
	s.cutOffDuring(target, func() {
		for range 8 {
			for range 2 { // the first event may create a file
				s.fireWork(origin, filter{node: target.name}, waitNone)
			}
			origin.cutPower()
			origin.startAgent()
			time.Sleep(2 * startTime)
		}
	})
	s.recoverCluster()
}

// cutPowerInQuery restarts a host during its run for a query, so quickly that the query reaches the host again.
func (s *step) cutPowerInQuery() {
	s.foundCluster(plainTraits(2, 1))
	h := s.members[1]
	time.Sleep(saveTime)
	for range 8 {
		t := s.newTask(0)
		s.users.Go(func() { s.askAgent(s.members[0], "query", "--timeout=5s", "ask", t.payload) })
		h.awaitNextRun()
		h.cutPower()
		h.startAgent()
		s.users.Wait()
	}
}

// askOutcomeAfterRestore asks for the outcome of a failed run on a host that was restored from an earlier backup.
func (s *step) askOutcomeAfterRestore() {
	s.foundCluster(plainTraits(2, 1))
	h, e := s.members[1], s.newEvent("work", filter{})
	b := h.takeArchive()
	e.failingHost = h
	s.fireEvent(s.admin, s.members[0], e, waitDone)
	time.Sleep(3 * time.Minute) // a more recent event would run again
	s.restoreBackup(h, b)
	s.awaitHealing()
	s.askOutcome(s.members[0], e)
}

// cutPowerAfterFirstBoot cuts the power of hosts that have just enrolled in a prepared home.
//
// Past fault: A power cut after `enroll` in a prepared home removed the folder `state`.
func (s *step) cutPowerAfterFirstBoot() {
	s.foundCluster(plainTraits(1, 1))
	invitation := s.members[0].mustRun("", "invite", "--hosts=4")
	for range 4 {
		h := s.mustGrow(s.bootTemporaryHost(invitation))
		time.Sleep(time.Second)
		h.cutPower()
		h.Do(func() {
			_, err := os.Stat(home + "/state/events.journal")
			s.expectf("files survive crashes", err == nil, "%s has lost its journal: %v", h.name, err)
		})
	}
}

// cutPowerAfterKill kills an agent between the write and the sync of a result. If the next agent reports that result,
// it must survive a power cut.
//
// Past fault: A result from just before a kill was reported, and then lost in a power cut.
func (s *step) cutPowerAfterKill() {
	s.foundCluster(plainTraits(1, 1))
	h := s.members[0]
	for range 8 { // a power cut may spare unsynced data
		e := s.newEvent("work", filter{})
		e.slowHost = h
		s.fireEvent(s.admin, h, e, waitNone)
		for limit := time.Now().Add(2 * slowRun); !e.hasEndedOn(h, time.Now()) && time.Now().Before(limit); {
			time.Sleep(200 * time.Microsecond)
		}
		for _, stop := range []func(){h.killAgent, h.cutPower} {
			stop()
			h.startAgent()
			time.Sleep(time.Second)
			s.askOutcome(h, e)
		}
	}
}

// cutPowerAfterUnsyncedEvent kills an agent between the write and the sync of an event. The next agent runs that event.
// After a power cut, the host must not fetch the event again and report it as waiting for a busy handler.
//
// Past fault: An event from just before a kill ran, and was delivered again after a power cut.
func (s *step) cutPowerAfterUnsyncedEvent() {
	s.foundCluster(plainTraits(2, 1))
	origin, h := s.members[0], s.members[1]
	for range 4 { // a power cut may spare unsynced data
		h.Disk.BeforeChange = func(operation, name string) {
			if operation == "sync" && strings.Contains(name, "/events-") {
				h.Disk.BeforeChange = nil
				h.endAgent(killing)
			}
		}
		e := s.fireWork(origin, filter{}, waitNone)
		select {
		case <-h.agent.Done:
		case <-time.After(saveTime):
			s.abortf("commands work without faults", "%s has not synced the event after %v", h.name, saveTime)
		}
		h.startAgent()
		for range 2 {
			time.Sleep(time.Second)
			slow := s.newEvent("work", filter{})
			slow.slowHost = h
			s.fireEvent(s.admin, h, slow, waitNone)
		}
		s.askOutcome(h, e)
		h.cutPower()
		h.startAgent()
		time.Sleep(slowRun / 2)
		s.askOutcome(h, e)
		time.Sleep(saveTime)
	}
}
