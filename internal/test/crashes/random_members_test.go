package crashes

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
)

// sighting records that an agent has listed a host as alive, with its current tags.
type sighting struct {
	seenAt  time.Time
	version int // index of the listed tags in host.tags
	isSaved bool
}

// lastSighting returns the latest sighting of a host that the agent must remember. An agent always knows its own host.
func (h *host) lastSighting(other *host) (s sighting, isKnown bool) {
	if h == other {
		return sighting{seenAt: time.Now(), version: len(h.tags) - 1}, true
	}
	if all := h.sightings[other]; len(all) > 0 {
		return all[len(all)-1], true
	}
	return sighting{}, false
}

// canListAsLeft reports whether another host has left the cluster since the last sighting that the agent must remember.
func (h *host) canListAsLeft(other *host) bool {
	seen, _ := h.lastSighting(other)
	return other.lastLeave.After(seen.seenAt)
}

// checkTargets checks that a command names each host that its filter selects, and no other host.
func (w *world) checkTargets(command string, at *host, f filter, names ...[]string) {
	w.Helper()
	named := slices.Concat(names...)
	for _, h := range w.hosts {
		seen, isKnown := at.lastSighting(h)
		always, _ := f.matchVersions(h, h.tags[seen.version:])
		_, ever := f.matchVersions(h, h.tags)
		switch isNamed := slices.Contains(named, h.Name); {
		case !isNamed && isKnown && always:
			w.failf(command+" %q on %s names %q and omits %s", f.flags(), at.Name, named, h.Name)
		case isNamed && !ever && (isKnown || command == "members"): // unknown tags may match
			w.failf(command+" %q on %s names %s, which the filter has never selected", f.flags(), at.Name, h.Name)
		}
	}
}

// exitCodeOfTargets returns the exit code of a command that has reached some hosts and missed others.
func exitCodeOfTargets(reached, missed int) int {
	if reached+missed == 0 {
		return exitFailed
	}
	return silentIf(missed)
}

// checkReachable checks that a command claims answers only from hosts that its agent could reach.
func (w *world) checkReachable(command string, at *host, reachable reach, names []string) {
	w.Helper()
	for _, name := range names {
		if !reachable[w.byName[name]] {
			w.failf(command+" on %s has an answer from %s, which was out of reach", at.Name, name)
		}
	}
}

// member is an entry in the output of `members`.
type member struct {
	Name, Status string
	Tags         map[string]string
}

// checkMembers runs `members`, checks the list and returns it by name.
func (w *world) checkMembers(at *host, f filter) map[string]member {
	var report struct{ Members []member }
	if end := w.runCommand(at, &report, append([]string{"members", patientTimeout}, f.flags()...)...); end.code != 0 {
		if at.IsRunning() {
			w.failf("members on %s ended with %v, want exit code 0", at.Name, end)
		}
		return nil
	}
	listed := make(map[string]member)
	for _, m := range report.Members {
		listed[m.Name] = m
		switch h := w.byName[m.Name]; {
		case h == nil:
			w.failf("members on %s lists %s, which has never existed", at.Name, m.Name)
		case h.eviction.isBegun:
			w.checkEvicted(at, h, m)
		default:
			w.checkMember(at, h, m)
		}
	}
	w.checkTargets("members", at, f, slices.Collect(maps.Keys(listed)))
	return listed
}

// checkMember checks the entry of a host that is not evicted. The entry may be old, but not older than the last sighting.
func (w *world) checkMember(at, h *host, m member) {
	seen, isKnown := at.lastSighting(h)
	if m.Status == "evicted" || (m.Status == "left" || m.Status == "leaving") && !at.canListAsLeft(h) {
		w.failf("members on %s lists %s as %s, want alive, suspect or failed", at.Name, h.Name, m.Status)
	}
	version, err := strconv.Atoi(m.Tags["v"])
	if err != nil && !isKnown {
		return // the agent may have only the record of the host
	}
	if err != nil || version < seen.version || version >= len(h.tags) {
		w.failf("members on %s lists %s with tags %v, want v=%d to v=%d", at.Name, h.Name, m.Tags, seen.version, len(h.tags)-1)
		return
	}
	// If a host has many tags, the shortest arrive first, so only the role is certain.
	if want := h.tags[version].tags; m.Tags["role"] != want["role"] || h == at && !maps.Equal(m.Tags, want) {
		w.failf("members on %s lists %s with tags %v, want %v", at.Name, h.Name, m.Tags, want)
	}
}

// verifyMembers returns an error unless the agent lists exactly the reachable hosts as alive, with their current tags.
func (w *world) verifyMembers(at *host, listed map[string]member) error {
	for _, h := range w.hosts {
		m := listed[h.Name]
		if isAlive := m.Status == "alive"; isAlive != at.canReach(h) {
			return fmt.Errorf("members on %s lists %s as %q; reachable: %t", at.Name, h.Name, m.Status, at.canReach(h))
		}
		if at.canReach(h) && !maps.Equal(m.Tags, h.currentTags()) {
			return fmt.Errorf("members on %s lists %s with tags %v, want %v", at.Name, h.Name, m.Tags, h.currentTags())
		}
	}
	return w.verifyEvictions(at, listed)
}

// noteSightings records the hosts that an agent reaches, after verifyMembers has succeeded.
func (w *world) noteSightings(at *host) {
	at.noteSaved()
	for _, h := range w.hostsWhere(at.canReach) {
		at.sightings[h] = append(at.sightings[h], sighting{seenAt: time.Now(), version: len(h.tags) - 1})
	}
}
