//go:build linux

package sim

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
)

// tags holds all tags of a host. The tag "v" differs in each version.
type tags map[string]string

// roles are the values of the tag that filters use.
var roles = []string{"web", "db"}

func (s *step) changeTags() { s.changeTagsOf(s.pickAgent()) }

// changeTagsOf replaces the tags of a host by a random number of new tags.
func (s *step) changeTagsOf(h *host) {
	want := tags{"v": strconv.Itoa(len(h.tags))}
	if role := pick(s, roles[0], roles[1], ""); role != "" {
		want["role"] = role
	}
	for i := range s.IntN(pick(s, 1, 4, 16, 60)) {
		want[fmt.Sprint("extra-", i)] = want["v"]
	}
	s.replaceTags(h, want)
}

// replaceTags runs the command that changes the tags of a host. It returns false if another step is doing that.
func (s *step) replaceTags(h *host, want tags) bool {
	if h.faults[tagsGroup] {
		return false
	}
	h.faults[tagsGroup] = true
	defer delete(h.faults, tagsGroup)
	args := []string{"tags"}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(want))) {
		args = append(args, "--set", name+"="+want[name])
	}
	former := make(tags)
	for _, t := range h.tags.valuesSince(time.Time{}) {
		maps.Copy(former, t)
	}
	for _, name := range slices.Sorted(maps.Keys(former)) {
		if want[name] == "" {
			args = append(args, "--delete", name)
		}
	}
	proposed := h.tags.proposeVersion(want)
	var report struct{ Tags tags }
	if r := s.callAgent(s.admin, h, args...); r.code == 0 && r.decodeJSON(&report) && !h.hadTrouble(wiped, r.begunAt) {
		h.tags.confirmVersion(proposed)
		s.expectf("tags are true", maps.Equal(report.Tags, want), "%s printed %v, want %v", h.name, report.Tags, want)
	}
	return true
}

// filter selects the targets of a command. The zero value selects all hosts.
type filter struct{ node, role string }

func (s *step) pickFilter() filter {
	if s.oneIn(2) {
		return filter{}
	}
	return pick(s, filter{node: s.pickHost().name}, filter{role: roles[0]}, filter{role: pick(s, roles[1], "typo")})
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

// matchHost reports whether the filter has selected a host all the time since a time, and at any time since then.
func (f filter) matchHost(h *host, since time.Time) (always, ever bool) {
	always = true
	for _, t := range h.tags.valuesSince(since) {
		isMatch := (f.node == "" || f.node == h.name) && (f.role == "" || f.role == t["role"])
		always, ever = always && isMatch, ever || isMatch
	}
	return always, ever
}
