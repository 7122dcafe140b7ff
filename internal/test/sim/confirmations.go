//go:build linux

package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/test/memnet"
	"github.com/secgossip/secgossip/internal/test/sim/kernel"
)

// This file checks that each confirmed host has the revocations or the trust list when the command returns.

const (
	revocationsAreHeld = "confirmed hosts have the revocations"
	trustListsAreHeld  = "confirmed hosts have the trust list"
)

// confirmReport is a part of the output of `evict`, `ban` and `unban`.
type confirmReport struct {
	Confirmed   []string
	Revocations []kernel.Revocation
}

// checkConfirmedRevocations checks the result of a command that may have revoked identities.
func (w *world) checkConfirmedRevocations(r result) {
	var report confirmReport
	if !r.decodeJSON(&report) {
		return
	}
	for _, name := range report.Confirmed {
		h := w.findHost(name)
		held := h.ListRevocations()
		for _, want := range report.Revocations {
			isHeld := slices.ContainsFunc(held, func(got kernel.Revocation) bool {
				hasVerb := got.Verb == want.Verb || (got.Verb == "ban" && want.Verb == "evict")
				return got.Kind == want.Kind && got.Name == want.Name && hasVerb && !got.Issued.Before(want.Issued)
			})
			w.expectUnlessf(h.excuseLoss(r.begunAt), revocationsAreHeld, isHeld, "%s has %v, want %v", name, held, want)
		}
	}
}

// checkConfirmedTrustList checks the result of a command that has signed a trust list at a host.
func (w *world) checkConfirmedTrustList(signer *host, r result) {
	var report confirmReport
	r.decodeJSON(&report)
	want := signer.TrustListDigest()
	w.expectf(trustListsAreHeld, slices.Contains(report.Confirmed, signer.name) && want != [32]byte{},
		"got %v, want a list that %s has confirmed", r, signer.name)
	for _, name := range report.Confirmed {
		h := w.findHost(name)
		got := h.TrustListDigest()
		w.expectUnlessf(h.excuseLoss(r.begunAt), trustListsAreHeld, got == want,
			"%s is confirmed with the lists %.4x, want %.4x", name, got, want)
	}
}

// excuseLoss excuses a host that may have lost a revocation after its confirmation.
func (h *host) excuseLoss(since time.Time) excuse {
	return cmp.Or(stateIsLost.onlyIf(h.hadTrouble(lostState, since)),
		h.excuseDisk(since).onlyIf(h.hadTrouble(down, since)))
}

// delayReportsPastTrustList holds back the packets that a host sends during a rotation. They arrive while a trust list
// spreads, which that host cannot receive.
//
// Past fault: A late packet counted as the confirmation of a trust list.
func (s *step) delayReportsPastTrustList() {
	s.foundCluster(plainTraits(3, 2))
	stolen, next, h := s.members[0], s.members[1], s.members[2]
	s.carryRootKey(next.machine)
	internet := s.network.Internet
	var late []memnet.Datagram
	internet.Tap(func(d memnet.Datagram) {
		if d.From.Addr() == h.Addr && d.To.Addr() == next.Addr && !h.isCutOff {
			late = append(late, d)
		}
	})
	internet.BlockUDP(h.Addr, next.Addr)
	s.callAgent(s.admin, stolen, "keys", "rotate")
	time.Sleep(time.Second)
	stolen.cutPower()
	s.cutOffDuring(h, func() {
		// The packets arrive after the time limit of a sync, and before the keeper removes their epoch.
		time.AfterFunc(11*time.Second, func() {
			for _, d := range late {
				internet.Inject(d)
			}
		})
		r := next.runCommand("", withRootKey("--json", "evict", stolen.name, "--stay", next.name+","+h.name)...)
		s.sayf("%s signs a trust list: %v", next.name, r)
		s.checkConfirmedTrustList(next, r)
		s.checkExitCode("evict --stay", r, exitSilent)
	})
}

// evictWithSlowRunner evicts a client while the clock of a host is so slow that its runner refuses the date. The
// network process accepts that date, because it reads the clocks of the members.
//
// Past fault: A host confirmed an eviction that its runner had refused.
func (s *step) evictWithSlowRunner() {
	s.foundCluster(plainTraits(4, 1))
	keeper, h := s.members[0], s.members[3]
	for _, member := range s.members {
		member.beginTrouble(wrongClock)
		if member != h {
			member.ClockOffset = maxRevocationAhead + time.Hour
		}
	}
	s.admin.ClockOffset = keeper.ClockOffset
	time.Sleep(3 * time.Minute)
	r := s.callAgent(s.admin, keeper, "ban", "client", "first")
	s.checkExitCode("ban", r, exitSilent)
	_, want := keeper.listEpochs()
	_, got := h.listEpochs()
	s.expectf("one epoch is in use", got.Number == want.Number, "%s uses %v, want %v", h.name, got, want)

	time.AfterFunc(5*time.Second, func() { h.ClockOffset = keeper.ClockOffset })
	s.checkExitCode("ban", s.callAgent(s.admin, keeper, "ban", "client", "second"), 0)
}
