//go:build linux

package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// eviction holds the facts about the eviction of a host or a client.
type eviction struct {
	world       *world
	kind, name  string
	begunAt     time.Time
	confirmedAt map[*host]time.Time // end of the first command that named the host as confirmed
	output      string              // of `evict` and `status`
	isComplete  bool                // a recovery has checked the eviction
}

func (e *eviction) isOpen() bool { return !e.isComplete }

func (w *world) beginEviction(kind, name string) *eviction {
	e := &eviction{world: w, kind: kind, name: name, begunAt: time.Now(), confirmedAt: make(map[*host]time.Time)}
	w.evictions = append(w.evictions, e)
	return e
}

// isConfirmedBy reports whether a host had confirmed the eviction at a time, and cannot have lost it since.
func (e *eviction) isConfirmedBy(h *host, at time.Time) bool {
	if e == nil {
		return false
	}
	confirmedAt, hasConfirmed := e.confirmedAt[h]
	return hasConfirmed && confirmedAt.Before(at) && !h.hadTrouble(lostState, e.begunAt)
}

func (e *eviction) isConfirmedByAll(at time.Time) bool {
	return e != nil && !slices.ContainsFunc(e.world.hosts, func(h *host) bool {
		isGone := h.createdAt.IsZero() || h.eviction == e || h.eviction != nil && h.eviction.isComplete
		return !isGone && !e.isConfirmedBy(h, at)
	})
}

// canEvict reports whether the clocks allow an eviction. An identity can count as issued after its eviction if the
// clocks of two keepers differ by more than its age. So no clock goes wrong while an eviction is open, either.
func (w *world) canEvict(m machine) bool {
	isOld := time.Since(m.addedAt) > 3*maxSkew
	return !w.hadTrouble(wrongClock, m.addedAt) && (isOld || !w.hadTrouble(skewedClock, m.addedAt))
}

func (w *world) hasOpenEviction() bool { return slices.ContainsFunc(w.evictions, (*eviction).isOpen) }

// evictHost evicts a member, which may be a keeper. Its agent keeps running until the next recovery.
func (s *step) evictHost() {
	h, keeper := pick(s, s.members[1:]...), pick(s, s.keepers()...)
	if s.oneIn(2) {
		h = pick(s, s.keepers()...)
	}
	if h == keeper || h == s.members[0] {
		return
	}
	if h.isKeeper && s.oneIn(2) {
		s.changeValue(s.admin, h, s.pickValue(), "set")
	}
	if !h.isMember() || !keeper.isMember() || h.isPinned || len(s.members) < 3 || !s.canEvict(h.machine) {
		return
	}
	keeper.isPinned = true
	h.eviction = s.beginEviction("node", h.name)
	s.members = s.membersWhere((*host).isMember)
	s.evictIdentity(h.eviction, keeper)
}

// evictClient evicts the client of the deploy jobs, while its runs wait and its values are open.
func (s *step) evictClient() {
	c := s.ci
	if c == nil {
		return
	}
	at, slowHost := s.pickAgent(), s.pickHost()
	for range s.IntN(4) {
		e := s.newEvent("work", filter{})
		e.slowHost = slowHost
		s.fireEvent(c, at, e, waitNone)
	}
	if s.oneIn(2) {
		s.changeValue(c, at, s.pickValue(), "set")
	}
	if s.ci != c || !s.canEvict(c.machine) {
		return
	}
	keeper := pick(s, s.keepers()...)
	keeper.isPinned, s.ci = true, nil
	c.eviction = s.beginEviction("client", c.name)
	s.evictIdentity(c.eviction, keeper)
	at = s.pickAgent()
	r := s.fireEvent(c, at, s.newEvent("work", filter{}), waitNone)
	if r.code == 0 && c.eviction.isConfirmedBy(at, r.begunAt) {
		s.failf("evicted clients are refused", "%s accepts an event of %s", at.name, c.name)
	}
}

// evictIdentity runs `evict`, checks its report, and reports whether all members have confirmed.
func (s *step) evictIdentity(e *eviction, keeper *host) bool {
	var report struct{ Confirmed, Missing []string }
	r := s.callAgent(s.admin, keeper, "evict", e.kind, e.name, "--timeout=40s")
	e.output += r.stdout + r.stderr
	if !r.decodeJSON(&report) || r.code != 0 && r.code != exitSilent {
		return false
	}
	for _, name := range report.Confirmed {
		if h := s.findHost(name); h != nil && e.confirmedAt[h].IsZero() {
			e.confirmedAt[h] = time.Now()
		}
	}
	var stopped []string // evict waits for no host that has left
	for _, h := range s.members {
		if h.hadTrouble(down, h.knownAt) {
			stopped = append(stopped, h.name)
		}
	}
	s.checkTargets("evict", keeper, filter{}, r, report.Confirmed, report.Missing, stopped)
	s.checkReachable("evict", keeper, r, report.Confirmed)
	s.checkExitCode("evict", r, silentIf(len(report.Missing)))
	return !slices.ContainsFunc(report.Missing, s.isPermanent) // evict also lists the hosts that have vanished
}

// banNames bans identities that were stolen before their first use.
func (s *step) banNames() {
	keeper := pick(s, s.keepers()...)
	keeper.isPinned = true
	for i := range 1 + s.IntN(3) {
		if keeper.ClockOffset > 10*day {
			return // members refuse a revocation from so far in the future
		}
		s.callAgent(s.admin, keeper, "ban", "node", fmt.Sprintf("stolen-%d-%d", s.number, i), "--timeout=5s")
	}
}

// checkPrincipal checks that a host starts nothing for a client whose eviction it has confirmed.
func (h *host) checkPrincipal(r *run, principal string) {
	for _, e := range h.world.evictions {
		if e.kind == "client" && e.name == principal && e.isConfirmedBy(h, time.Now()) {
			h.world.failf("evicted clients start nothing", "%s runs %s for %d of %s",
				h.name, r.program, r.input, principal)
		}
	}
}

// completeEvictions repeats each `evict` that has not reached all members, as an operator would.
func (s *step) completeEvictions() error {
	for _, e := range s.evictions {
		isUnconfirmed := func(h *host) bool { return !e.isConfirmedBy(h, time.Now()) }
		if e.isOpen() && (len(e.confirmedAt) == 0 || isUnconfirmed(s.members[0])) && !s.evictIdentity(e, s.members[0]) {
			return fmt.Errorf("evict %s does not succeed", e.name)
		}
	}
	return nil
}

// verifyRevocations returns an error unless all members list the same revocations, which include each eviction.
func (w *world) verifyRevocations() error {
	var first []string
	for _, h := range w.members {
		var report struct{ Revocations []struct{ Kind, Name string } }
		if r := w.askAgent(h, "evict", "--list"); !r.decodeJSON(&report) {
			return fmt.Errorf("evict --list at %s ended with %v", h.name, r)
		}
		var names []string
		for _, r := range report.Revocations {
			names = append(names, r.Name)
		}
		slices.Sort(names)
		if names = slices.Compact(names); h == w.members[0] {
			first = names
		}
		isMissing := func(e *eviction) bool {
			return e.isOpen() && time.Since(e.begunAt) < day && !slices.Contains(names, e.name)
		}
		if !slices.Equal(names, first) || slices.ContainsFunc(w.evictions, isMissing) {
			return fmt.Errorf("%s lists the revocations %q, and %s lists %q", h.name, names, w.members[0].name, first)
		}
		listed, _ := w.listMembers(h, filter{})
		for _, e := range w.evictions {
			if m, isListed := listed[e.name]; isListed && m.Status != "evicted" {
				return fmt.Errorf("%s lists the evicted host %s as %s", h.name, e.name, m.Status)
			}
		}
	}
	return nil
}

// noteEvictionWarnings adds the output of `status` to the open evictions, because it may name a value that has ended.
func (w *world) noteEvictionWarnings() {
	for _, e := range w.evictions {
		h := w.findHost(e.name)
		if e.isOpen() && h != nil && h.isKeeper && !strings.Contains(e.output, "secgossip set") {
			e.output += w.askAgent(w.members[0], "status").stdout
		}
	}
}
