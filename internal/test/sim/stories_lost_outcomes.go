//go:build linux

package sim

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file has stories about runs whose outcomes never reach the disk.
//
// Past fault: The host reported such an event as expired or dropped, and suggested firing it again.

const shortTTL = 20 * time.Second

// fireShortEvent fires an event for a host that expires after shortTTL.
func (s *step) fireShortEvent(c *client, name string, h *host) *event {
	e := s.newEvent(name, filter{node: h.name})
	e.ttl, e.payload = shortTTL, strconv.Itoa(e.number) // a full disk has no room for a large payload
	s.fireEvent(c, s.members[0], e, waitNone)
	return e
}

// startAfterExpiry starts the agent of a host when all short events have expired.
func (s *step) startAfterExpiry(h *host) {
	time.Sleep(shortTTL)
	h.startAgent()
	s.awaitHealing()
}

// expectExpiryWarning checks whether `status` warns that a host has missed an event.
func (s *step) expectExpiryWarning(h *host, want bool) {
	report, r := s.askStatus(h)
	got := slices.ContainsFunc(report.Warnings, func(w warning) bool {
		return w.Code == "events-expired" || w.Code == "events-dropped"
	})
	s.expectf("status is true", got == want, "%s must warn of an expired event: %t; got %v", h.name, want, r)
}

// restartWithLostOutcomes kills an agent whose disk is full. The outcomes must fit into reserved space. It then kills
// the agent between the end of a run and the write of its outcome.
func (s *step) restartWithLostOutcomes() {
	s.foundCluster(plainTraits(2, 1))
	h := s.members[1]
	s.fireWork(s.members[0], filter{}, waitDone) // creates the files
	time.Sleep(saveTime)
	period := s.beginPeriod(fullDisk, h)
	h.Disk.IsFull = true
	var last *event
	for range 20 {
		last = s.fireShortEvent(s.admin, "work", h)
		time.Sleep(2 * time.Second)
	}
	h.killAgent()
	h.Disk.IsFull = false
	period.endPeriod()
	s.startAfterExpiry(h)
	for _, e := range s.events {
		s.askOutcome(h, e)
	}
	state := s.askOutcome(h, last)[h]
	s.expectf("results last", state == stateDone, "got %q after a full disk, want %q", state, stateDone)

	last = s.newEvent("ship", filter{node: h.name})
	last.ttl = shortTTL
	h.Disk.BeforeChange = func(_, name string) {
		if strings.HasSuffix(name, "/runs.journal") && last.hasEndedOn(h, time.Now()) {
			h.Disk.BeforeChange = nil
			h.endAgent(killing)
		}
	}
	s.fireEvent(s.admin, s.members[0], last, waitNone)
	s.startAfterExpiry(h)
	state = s.askOutcome(h, last)[h]
	s.expectf("interrupted runs are reported", last.hasBegunOn(h) && state == stateRestarted,
		"got %q after the runs %q, want %q", state, last.statesOn(h), stateRestarted)
	s.expectExpiryWarning(h, false)
}

// cutPowerAsRunBegins cuts the power of a host just after idle handlers have begun. The host returns after the expiry
// of their events. An event that the host has really missed must keep its warning.
func (s *step) cutPowerAsRunBegins() {
	s.foundCluster(plainTraits(2, 1))
	h := s.members[1]
	s.fireWork(s.members[0], filter{}, waitDone) // creates the files
	for _, name := range slices.Repeat([]string{"ship", "again"}, 3) {
		time.Sleep(saveTime)
		var e *event
		s.users.Go(func() { e = s.fireShortEvent(s.admin, name, h) })
		h.awaitNextRun()
		h.cutPower()
		s.users.Wait()
		s.startAfterExpiry(h)
		state := s.askOutcome(h, e)[h]
		s.expectf("interrupted runs are reported", state == stateRestarted, "got %q, want %q", state, stateRestarted)
		s.expectExpiryWarning(h, false)
	}
	h.cutPower()
	missed := s.fireShortEvent(s.admin, "ship", h)
	s.startAfterExpiry(h)
	state := s.askOutcome(h, missed)[h]
	s.expectf("results are true", state == stateNotRun, "got %q for a missed event, want %q", state, stateNotRun)
	s.expectExpiryWarning(h, true)
}
