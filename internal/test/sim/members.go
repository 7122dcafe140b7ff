//go:build linux

package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// mustKnow reports whether an agent must have had another host in its member list since a time.
func (h *host) mustKnow(other *host, since time.Time) bool {
	if h == other {
		return true
	}
	if h.joinedAt.IsZero() || h.joinedAt.After(since) || other.knownAt.IsZero() || other.knownAt.After(since) {
		return false
	}
	if time.Since(other.knownAt) > 29*day { // members forget a host after 30 days
		return false
	}
	// A new host refuses the certificates from an evicted keeper, until their holders have renewed them.
	if slices.ContainsFunc(h.world.hosts, func(k *host) bool {
		return k.isKeeper && k.eviction != nil && k.eviction.isOpen() && k.eviction.begunAt.Before(h.joinedAt)
	}) {
		return false
	}
	learnedAt := slices.MaxFunc([]time.Time{h.joinedAt, other.knownAt}, time.Time.Compare)
	hasEndedEarly := slices.ContainsFunc(h.world.periods, func(p *period) bool {
		return p.host == h && p.trouble == down && !p.from.Before(learnedAt) && p.from.Sub(learnedAt) < saveTime
	})
	return !hasEndedEarly && !h.hadTrouble(lostState, learnedAt) && !h.world.hadTrouble(wrongClock, learnedAt)
}

// checkTargets checks that a command names each host that its filter selects, and no other host.
func (w *world) checkTargets(command string, at *host, f filter, r result, names ...[]string) {
	named := slices.Concat(names...)
	for _, h := range w.members {
		always, _ := f.matchHost(h, h.knownAt)
		_, ever := f.matchHost(h, time.Time{})
		switch isNamed := slices.Contains(named, h.name); {
		case !isNamed && always && at.isMember() && at.mustKnow(h, r.begunAt):
			w.failf(command+" names each selected host", "%q at %s omits %s: %v", f.flags(), at.name, h.name, r)
		case isNamed && !ever && !at.mayLackTags(h, r.begunAt):
			w.failf(command+" names only selected hosts", "%q at %s names %s: %v", f.flags(), at.name, h.name, r)
		}
	}
}

// mayLackTags reports whether an agent may have only the record of another host, or only the part of its tags that fits
// into an alive message. A command may then name that host as missing, whatever its tags are.
func (h *host) mayLackTags(other *host, since time.Time) bool {
	const maxTagsInMessage = 32
	isLarge := func(t tags) bool { return len(t) > maxTagsInMessage }
	return !h.mustKnow(other, since) || h.knownAt.IsZero() ||
		slices.ContainsFunc(other.tags.valuesSince(h.world.recoveredAt), isLarge)
}

// checkReachable checks that a command claims answers only from hosts that its agent could reach.
func (w *world) checkReachable(command string, at *host, r result, names []string) {
	since := r.begunAt.Add(-time.Second - w.traits.roundTrip)
	for _, name := range names {
		h := w.findHost(name)
		isCutOff := h != nil && h != at && (h.hasAlwaysHad(isolated, since) || at.hasAlwaysHad(isolated, since))
		if h == nil || isCutOff || h.hasAlwaysHad(down, since.Add(-stopTime)) {
			w.failf(command+" has only real answers", "%s was out of reach of %s: %v", name, at.name, r)
		}
	}
}

// member is an entry in the output of `members`.
type member struct {
	Name, Status string
	Tags         tags
}

func (s *step) listRandomMembers() {
	at, f := s.pickAgent(), pick(s, filter{}, filter{role: pick(s, roles...)})
	s.sayf("admin at %s: members %s", at.name, f.flags())
	s.listMembers(at, f)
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
		case h.eviction.isConfirmedBy(at, r.begunAt) && m.Status != "evicted":
			w.failf("evictions last", "%s has confirmed the eviction of %s, and lists it as %s",
				at.name, h.name, m.Status)
		}
	}
	if f.role == "" || !at.knownAt.IsZero() { // a list by tags cannot include a host with unknown tags
		w.checkTargets("members", at, f, r, slices.Collect(maps.Keys(listed)))
	}
	return listed, r
}

// checkMember checks the entry of a host that is not evicted. The entry may be old, but not older than the latest
// recovery.
func (w *world) checkMember(at, h *host, m member, r result) {
	mayHaveLeft := h.hadTrouble(down, h.knownAt) || w.hadTrouble(lostState, h.knownAt)
	if m.Status == "evicted" || (m.Status == "left" || m.Status == "leaving") && !mayHaveLeft {
		w.failf("honest hosts stay members", "%s lists %s as %s", at.name, h.name, m.Status)
	}
	// If a host has many tags, the shortest arrive first, so only two tags are certain.
	isListed := func(t tags) bool { return t["v"] == m.Tags["v"] && t["role"] == m.Tags["role"] }
	if since := h.knownAt; !at.mayLackTags(h, r.begunAt) && !slices.ContainsFunc(h.tags.valuesSince(since), isListed) {
		w.failf("tags", "%s lists %s with the tags %v, want one of %v",
			at.name, h.name, m.Tags, h.tags.valuesSince(since))
	}
}

// canReach reports whether the agents of both hosts run and can exchange packets.
func (h *host) canReach(other *host) bool {
	if h == other {
		return !h.hasTrouble(down | paused)
	}
	return !h.hasTrouble(unreachable) && !other.hasTrouble(unreachable)
}

var errOldTags = errors.New("old tags")

// verifyMembers returns an error unless the agent lists exactly the reachable members as alive, with their tags.
func (w *world) verifyMembers(at *host) (map[string]member, error) {
	listed, r := w.listMembers(at, filter{})
	if listed == nil {
		return nil, fmt.Errorf("members at %s ended with %v", at.name, r)
	}
	for _, h := range w.members {
		m := listed[h.name]
		if isAlive := m.Status == "alive"; isAlive != at.canReach(h) {
			return nil, fmt.Errorf("%s lists %s as %q; reachable: %t", at.name, h.name, m.Status, at.canReach(h))
		}
		isListed := func(t tags) bool { return maps.Equal(t, m.Tags) }
		if want := h.tags.valuesSince(time.Now()); at.canReach(h) && !slices.ContainsFunc(want, isListed) {
			return nil, fmt.Errorf("%s lists %s with the %w %v, want one of %v",
				at.name, h.name, errOldTags, m.Tags, want)
		}
	}
	return listed, nil
}

// verifyAllMembers returns an error unless all members list all members as alive, with the same tags.
func (w *world) verifyAllMembers() error {
	var first map[string]member
	for _, at := range w.members {
		listed, err := w.verifyMembers(at)
		if err != nil {
			return err
		}
		if first == nil {
			first = listed
		}
		for _, h := range w.hosts {
			if m := listed[h.name]; h.isMember() && !maps.Equal(m.Tags, first[h.name].Tags) {
				return fmt.Errorf("%s lists %s with the tags %v, want %v", at.name, h.name, m.Tags, first[h.name].Tags)
			}
		}
	}
	return nil
}
