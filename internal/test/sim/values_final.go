//go:build linux

package sim

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
)

// This file checks the values that a cluster ends with.

// listCandidates returns the releases that the cluster may end with. -1 stands for no value.
func (w *world) listCandidates(v *value) (releases []int) {
	for release, c := range slices.Backward(v.changes) {
		if c.isRefused {
			continue
		}
		if c.isUnset {
			releases = append(releases, -1)
		} else {
			releases = append(releases, release)
		}
		if c.isAccepted && !c.mayLose && !w.canLose(v, release) {
			return releases
		}
	}
	return append(releases, -1)
}

// canLose reports whether all hosts that have stored a release may have been evicted or wiped; see stateIsLost.
func (w *world) canLose(v *value, release int) bool {
	since := v.changes[release].begunAt
	isLost := func(h *host) bool {
		return h.hadTrouble(lostState, since) || h.eviction != nil && h.eviction.begunAt.After(since)
	}
	if !slices.ContainsFunc(w.hosts, isLost) {
		return false
	}
	return !slices.ContainsFunc(w.members, func(h *host) bool {
		hasRun := func(r *run) bool {
			return r.input == release && slices.Contains(h.settings.latest().value.programsFor(v.name), r.program)
		}
		hadAtRecovery := since.Before(w.recoveredAt) && v.settled == release && !h.knownAt.IsZero()
		return !isLost(h) && (hadAtRecovery || slices.ContainsFunc(h.started, hasRun))
	})
}

// incompleteError is returned while a host has not completed a value.
type incompleteError struct {
	host    *host
	value   *value
	release int
}

func (e incompleteError) Error() string {
	return fmt.Sprintf("%s has not completed %s %d", e.host.name, e.value.name, e.release)
}

// listValues returns the text of each value that the host stores.
func (h *host) listValues() (map[string]string, error) {
	var report struct{ Values []valueReport }
	if r := h.world.askAgent(h, "get"); !r.decodeJSON(&report) {
		return nil, fmt.Errorf("get at %s ended with %v", h.name, r)
	}
	texts := make(map[string]string)
	for _, v := range report.Values {
		texts[v.Name] = v.Value
	}
	return texts, nil
}

// verifyValues returns an error until all members store and have completed the latest release of each value.
func (w *world) verifyValues() error {
	agreed := make(map[*value]int)
	for _, h := range w.members {
		stored, err := h.listValues()
		if err != nil {
			return err
		}
		for _, v := range w.values {
			release := -1
			if text, isSet := stored[v.name]; isSet {
				release, _ = strconv.Atoi(text) // another text is no candidate
			}
			if h == w.members[0] {
				agreed[v] = release
			}
			want := w.listCandidates(v)
			switch {
			case w.isValueEnded(v):
			case !slices.Contains(want, release):
				return fmt.Errorf("%s stores %s %d, want one of %d; -1 is no value", h.name, v.name, release, want)
			case release != agreed[v]:
				return fmt.Errorf("%s stores %s %d, and %s stores %d",
					h.name, v.name, release, w.members[0].name, agreed[v])
			case release >= 0 && !h.hasCompleted(h.settings.latest().value, v, release):
				return incompleteError{h, v, release}
			}
		}
	}
	for v, release := range agreed {
		v.settled = release
	}
	return nil
}

// isValueEnded reports whether an eviction may have ended a value. That is the case if its client was evicted, or if
// `evict` or `status` has shown the command that sets it again.
func (w *world) isValueEnded(v *value) bool {
	for _, c := range slices.Backward(v.changes) {
		if !c.isRefused && c.client.eviction != nil || w.excuseValue(v.name) != "" {
			return true
		}
		if c.isAccepted && c.begunAt.Before(w.recoveredAt) {
			break
		}
	}
	return false
}

// excuseValue returns an excuse if `evict` or `status` has shown the command that sets a value again.
func (w *world) excuseValue(name string) excuse {
	return valueEnded.onlyIf(slices.ContainsFunc(w.evictions, func(e *eviction) bool {
		return e.isOpen() && w.findHost(e.name) != nil && e.advisesSet(name)
	}))
}

// setHint matches a command that sets a value. Hints repeat the caller's flags.
var setHint = regexp.MustCompile(`secgossip (?:--\S+ \S+ )*set ([\w.-]+)`)

// advisesSet reports whether the output has a command that sets a value again.
func (e *eviction) advisesSet(name string) bool {
	hasName := func(match []string) bool { return match[1] == name }
	return slices.ContainsFunc(setHint.FindAllStringSubmatch(e.output, -1), hasName)
}
