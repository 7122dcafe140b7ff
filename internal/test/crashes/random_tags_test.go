package crashes

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
)

// roles are the values of the tag that filters use.
var roles = []string{"web", "db"}

// tagVersion holds all tags of a host between two changes. The tag "v" is its index in host.tags.
type tagVersion struct {
	tags    map[string]string
	endedAt time.Time // zero for the current version
}

func (h *host) currentTags() map[string]string { return h.tags[len(h.tags)-1].tags }

// tagsSince returns the versions that the host has had since a time.
func (h *host) tagsSince(since time.Time) []tagVersion {
	return h.tags[slices.IndexFunc(h.tags, func(v tagVersion) bool { return v.endedAt.IsZero() || v.endedAt.After(since) }):]
}

// changeTags replaces the tags of a host by a random number of new tags.
func (w *world) changeTags(h *host) {
	want := map[string]string{"v": strconv.Itoa(len(h.tags))}
	if role := pick(w, roles[0], roles[1], ""); role != "" {
		want["role"] = role
	}
	for i := range w.rng.IntN(pick(w, 1, 4, 16, 120)) {
		want[fmt.Sprintf("extra-%d-%d", w.step, i)] = "x"
	}
	w.logStep("set %d tags of %s, with v=%s role=%s", len(want), h.Name, want["v"], want["role"])
	args := []string{"tags", patientTimeout}
	for name, value := range want {
		args = append(args, "--set", name+"="+value)
	}
	for name := range h.currentTags() {
		if want[name] == "" {
			args = append(args, "--delete", name)
		}
	}
	var report struct{ Tags map[string]string }
	begun := time.Now()
	end := w.runCommand(h, &report, args...)
	switch {
	case end.code == 0:
		h.tags[len(h.tags)-1].endedAt = time.Now()
		h.tags = append(h.tags, tagVersion{tags: want})
		if !maps.Equal(report.Tags, want) {
			w.failf("tags on %s printed %v, want %v", h.Name, report.Tags, want)
		}
	case !h.wasFullSince(begun):
		w.failf("tags on %s ended with %v, want exit code 0", h.Name, end)
	}
}

// filter selects the targets of a command. The zero value selects all hosts.
type filter struct{ node, role string }

func (w *world) pickFilter() filter {
	return pick(w, filter{}, filter{}, filter{node: pick(w, w.hosts...).Name}, filter{role: pick(w, roles...)})
}

func (f filter) flags() []string {
	switch {
	case f.node != "":
		return []string{"--node", f.node}
	case f.role != "":
		return []string{"--tag", "role=" + f.role}
	}
	return nil
}

// matchVersions reports whether the filter selects a host with all of these versions of its tags, and with any of them.
func (f filter) matchVersions(h *host, versions []tagVersion) (always, ever bool) {
	always = true
	for _, v := range versions {
		isMatch := (f.node == "" || f.node == h.Name) && (f.role == "" || f.role == v.tags["role"])
		always, ever = always && isMatch, ever || isMatch
	}
	return always, ever
}
