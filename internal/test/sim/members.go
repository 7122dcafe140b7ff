//go:build linux

package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// excuseOmission returns the reason why an agent need not have had another host in its member list since a time.
func (h *host) excuseOmission(other *host, since time.Time) excuse {
	if h == other || h.excusePath(other, since) == "" {
		return ""
	}
	learnedAt := slices.MaxFunc([]time.Time{h.joinedAt, other.knownAt}, time.Time.Compare)
	hasEndedEarly := slices.ContainsFunc(h.world.periods, func(p *period) bool {
		return p.isOn(h.machine) && p.trouble == down && !p.from.Before(learnedAt) && p.from.Sub(learnedAt) < saveTime
	})
	return cmp.Or(
		hostEvicted.onlyIf(h.eviction != nil),
		h.excuseOutsider(since),
		notJoinedYet.onlyIf(other.knownAt.IsZero() || learnedAt.After(since)),
		hostForgotten.onlyIf(time.Since(other.knownAt) > 29*day),
		stateIsLost.onlyIf(hasEndedEarly || h.hadTrouble(lostState, learnedAt)),
		clockIsWrong.onlyIf(h.hadTrouble(wrongClock, learnedAt) || other.hadTrouble(wrongClock, learnedAt)),
	)
}

// checkTargets checks that a command names each host that its filter selects, and no other host.
func (w *world) checkTargets(command string, at *host, f filter, r result, names ...[]string) {
	named := slices.Concat(names...)
	for _, h := range w.members {
		always, _ := f.matchHost(h, h.knownAt)
		_, ever := f.matchHost(h, time.Time{})
		switch isNamed := slices.Contains(named, h.name); {
		case always:
			w.expectUnlessf(at.excuseOmission(h, r.begunAt), "commands name each selected host", isNamed,
				"%s %q at %s omits %s: %v", command, f.flags(), at.name, h.name, r)
		case !ever:
			w.expectUnlessf(at.excuseTags(h, r.begunAt), "commands name only selected hosts", !isNamed,
				"%s %q at %s names %s: %v", command, f.flags(), at.name, h.name, r)
		}
	}
}

// excuseTags returns the reason why an agent may have only the record of another host, or only the part of its tags
// that fits into an alive message. A command may then name that host as missing, whatever its tags are.
func (h *host) excuseTags(other *host, since time.Time) excuse {
	const maxTagsInMessage = 32
	isLarge := func(t tags) bool { return len(t) > maxTagsInMessage }
	if h.excusePath(other, since) == "" {
		return ""
	}
	return cmp.Or(h.excuseOmission(other, since), notJoinedYet.onlyIf(h.knownAt.IsZero()),
		tagsAreLarge.onlyIf(slices.ContainsFunc(other.tags.valuesSince(h.world.recoveredAt), isLarge)))
}

// checkReachable checks that a command claims answers only from hosts that its agent could reach.
func (w *world) checkReachable(command string, at *host, r result, names []string) {
	since := r.begunAt.Add(-time.Second - w.traits.roundTrip)
	for _, name := range names {
		h := w.findHost(name)
		isCutOff := h != nil && h != at && (h.hasAlwaysHad(isolated, since) || at.hasAlwaysHad(isolated, since))
		w.expectf("answers are real", h != nil && !isCutOff && !h.hasAlwaysHad(down, since.Add(-stopTime)),
			"%s: %s was out of reach of %s: %v", command, name, at.name, r)
	}
}

// member is an entry in the output of `members`.
type member struct {
	Name, Status string
	Protocol     string
	Tags         tags
}

func (s *step) listRandomMembers() {
	at, f := s.pickAgent(), pick(s, filter{}, filter{role: pick(s, roles...)})
	s.sayf("admin at %s: members %s", at.name, f.flags())
	_, r := s.listMembers(at, f)
	s.checkCommand(s.admin, at, "members", r)
}

// listMembers runs `members`, checks the list and returns it by name.
func (w *world) listMembers(at *host, f filter) (map[string]member, result) {
	var report struct{ Members []member }
	r := w.askAgent(at, append([]string{"members"}, f.flags()...)...)
	if !r.decodeJSON(&report) {
		return nil, r
	}
	listed := make(map[string]member)
	for _, m := range report.Members {
		listed[m.Name] = m
		switch h := w.findHost(m.Name); {
		case h == nil:
			w.failf("members", "%s lists %s, which has never existed", at.name, m.Name)
		case h.eviction == nil && at.isMember():
			w.checkMember(at, h, m, r)
		case h.eviction.isConfirmedBy(at, r.begunAt):
			w.expectf("evictions last", m.Status == "evicted",
				"%s has confirmed the eviction of %s, and lists it as %s", at.name, h.name, m.Status)
		}
	}
	if f.role == "" || !at.knownAt.IsZero() { // a list by tags cannot include a host with unknown tags
		w.checkTargets("members", at, f, r, slices.Collect(maps.Keys(listed)))
	}
	return listed, r
}

// checkMember checks the entry of a host that is not evicted. After a fault of either host or their path, the entry may
// be as old as the latest recovery.
func (w *world) checkMember(at, h *host, m member, r result) {
	mayHaveLeft := h.hadTrouble(down, h.knownAt) || w.hadTrouble(lostState, h.knownAt)
	w.expectf("honest hosts stay members",
		m.Status != "evicted" && (m.Status != "left" && m.Status != "leaving" || mayHaveLeft),
		"%s lists %s as %s", at.name, h.name, m.Status)
	e, since := at.excusePath(h, r.begunAt), h.knownAt
	w.expectUnlessf(e, "healthy hosts are listed as live", m.Status == "alive" || m.Status == "suspect",
		"%s lists %s as %s", at.name, h.name, m.Status)
	if e == "" {
		since = r.begunAt.Add(-w.healingTime())
	}
	// If a host has many tags, the shortest arrive first, so only two tags are certain.
	isListed := func(t tags) bool { return t["v"] == m.Tags["v"] && t["role"] == m.Tags["role"] }
	want := h.tags.valuesSince(since)
	w.expectUnlessf(at.excuseTags(h, r.begunAt), "tags are true", slices.ContainsFunc(want, isListed),
		"%s lists %s with the tags %v, want one of %v", at.name, h.name, m.Tags, want)
}

// canReach reports whether the agents of both hosts run and can exchange packets.
func (h *host) canReach(other *host) bool {
	if h == other {
		return !h.hasTrouble(down | paused)
	}
	return !h.hasTrouble(unreachable) && !other.hasTrouble(unreachable)
}

// verifyMembers returns an error unless the agent lists exactly the reachable hosts as alive, with their tags.
func (w *world) verifyMembers(at *host, hosts []*host) (map[string]member, error) {
	listed, r := w.listMembers(at, filter{})
	if listed == nil {
		return nil, fmt.Errorf("members at %s ended with %v", at.name, r)
	}
	for _, h := range hosts {
		m := listed[h.name]
		if isAlive := m.Status == "alive"; isAlive != at.canReach(h) {
			return nil, fmt.Errorf("%s lists %s as %q; reachable: %t", at.name, h.name, m.Status, at.canReach(h))
		}
		isListed := func(t tags) bool { return maps.Equal(t, m.Tags) }
		if want := h.tags.valuesSince(time.Now()); at.canReach(h) && !slices.ContainsFunc(want, isListed) {
			return nil, fmt.Errorf("%s lists %s with the tags %v, want one of %v", at.name, h.name, m.Tags, want)
		}
	}
	return listed, nil
}

func (w *world) verifyAllMembers() error { return w.verifySameMembers(w.members) }

// verifySameMembers returns an error unless the hosts list each other as alive, with the same tags.
func (w *world) verifySameMembers(hosts []*host) error {
	var first map[string]member
	for _, at := range hosts {
		listed, err := w.verifyMembers(at, hosts)
		if err != nil {
			return err
		}
		if first == nil {
			first = listed
		}
		for _, h := range hosts {
			if m := listed[h.name]; !maps.Equal(m.Tags, first[h.name].Tags) {
				return fmt.Errorf("%s lists %s with the tags %v, want %v", at.name, h.name, m.Tags, first[h.name].Tags)
			}
		}
	}
	return nil
}
