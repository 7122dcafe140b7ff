//go:build linux

package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// value holds the facts about one name. The text of each set is its index in changes, and is called a release.
type value struct {
	name       string
	changes    []*change
	isChanging bool
	settled    int // the release that all members had at the latest recovery
}

// change is one call of set or unset.
type change struct {
	isUnset               bool
	client                *client
	begunAt               time.Time
	isAccepted, isRefused bool // both are false if the result is unknown
}

func (w *world) findValue(name string) *value {
	if i := slices.IndexFunc(w.values, func(v *value) bool { return v.name == name }); i >= 0 {
		return w.values[i]
	}
	return nil
}

func (s *step) pickValue() *value { return pick(s, s.values[0], s.values[0], s.values[0], s.values[1]) }

func (s *step) setRandomValue() {
	c, at := s.pickClient(), s.pickAgent()
	s.changeValue(c, at, s.pickValue(), pick(s, "unset", "set", "set", "set", "set", "wait", "wait"))
}

// valueReport is the output of `set` and `get`.
type valueReport struct {
	Name, Value, ID string
	IsEvicted       bool `json:"client_evicted"`
	Hosts           []hostState
}

// changeValue unsets a value or sets the next release, unless another step is doing that. The mode is "unset", "set"
// or "wait".
func (s *step) changeValue(c *client, at *host, v *value, mode string) (r result) {
	if v.isChanging {
		return r
	}
	v.isChanging = true
	defer func() { v.isChanging = false }()
	release, next := len(v.changes), &change{isUnset: mode == "unset", client: c, begunAt: time.Now()}
	v.changes = append(v.changes, next)
	args := []string{"set", v.name, strconv.Itoa(release)}
	switch mode {
	case "unset":
		args = []string{"unset", v.name}
	case "wait":
		args = append(args, "--wait", "--timeout=20s")
	}
	var report valueReport
	r = s.callAgent(c, at, args...)
	next.isAccepted = r.decodeJSON(&report) && report.ID != ""
	next.isRefused = !next.isAccepted && strings.Contains(r.stderr, "nothing was changed")
	hasKeeper := slices.ContainsFunc(s.hosts, func(h *host) bool {
		return h.isKeeper && !h.hasAlwaysHad(down, r.begunAt.Add(-stopTime))
	})
	if next.isAccepted && !hasKeeper {
		s.failf("values need a keeper", "all keepers are off: %v", r)
	}
	if mode == "wait" && report.Hosts != nil {
		s.checkProgress("set --wait", at, v, report, r)
		if r.code == 0 && slices.ContainsFunc(report.Hosts, func(h hostState) bool { return h.State != stateDone }) {
			s.checkExitCode("set --wait", r, exitSilent)
		}
	}
	return r
}

func (s *step) getRandomValue() { s.getValue(s.pickAgent(), s.pickValue()) }

func (s *step) getValue(at *host, v *value) {
	var report valueReport
	if r := s.callAgent(s.admin, at, "get", v.name); r.decodeJSON(&report) {
		s.checkProgress("get", at, v, report, r)
	}
}

// checkProgress checks the state of each host in the output of `set --wait` or `get`.
func (w *world) checkProgress(command string, at *host, v *value, report valueReport, r result) {
	release, _ := strconv.Atoi(report.Value) // verifyValues checks the text
	var names []string
	for _, s := range report.Hosts {
		names = append(names, s.Node)
		h := w.findHost(s.Node)
		if h == nil || !h.isMember() {
			continue
		}
		isComplete := func(s settings) bool { return h.hasCompleted(s, v, release) }
		if s.State == stateDone && !slices.ContainsFunc(h.settings.valuesSince(r.begunAt), isComplete) {
			w.failf("done values have succeeded", "%s reports %s %d as done on %s, whose handlers are %+v",
				command, v.name, release, h.name, h.settings.latest().value)
		}
		if s.State == stateNoHandler && !h.hadTrouble(down|wiped, r.begunAt.Add(-saveTime)) {
			w.failf("values find their handlers", "%s reports no handler on %s: %v", command, h.name, r)
		}
	}
	w.checkTargets(command, at, filter{}, r, names)
}

// hasCompleted reports whether all programs that the settings have for a value have succeeded for a release.
func (h *host) hasCompleted(s settings, v *value, release int) bool {
	return !slices.ContainsFunc(s.programsFor(v.name), func(program string) bool {
		return h.stateOf(runKey{program, release}) != stateDone
	})
}

// canReorderValues reports whether an earlier set may win. That needs a wrong clock of a client, and a keeper that
// lacks the earlier value.
func (w *world) canReorderValues() bool {
	hasSecondKeeper := slices.ContainsFunc(w.hosts[1:], func(h *host) bool { return h.isKeeper })
	return (hasSecondKeeper || w.hadTrouble(lostState, w.begunAt)) && w.hadTrouble(skewedClock|wrongClock, w.begunAt)
}

// checkValueRun checks the start of a run for a value.
func (h *host) checkValueRun(v *value, r *run) {
	w := h.world
	if r.input >= len(v.changes) || v.changes[r.input].isUnset || v.changes[r.input].isRefused {
		w.failf("only accepted values run", "%s runs %s for %d", h.name, r.program, r.input)
		return
	}
	for _, earlier := range h.started {
		switch {
		case earlier.program != r.program || h.hadTrouble(wiped, earlier.startedAt) || w.canReorderValues():
		case earlier.input > r.input && !h.hadTrouble(forgetful, earlier.startedAt):
			w.failf("values run in order", "%s runs %s for %d after %d", h.name, r.program, r.input, earlier.input)
		case earlier.input == r.input && earlier.state == stateDone &&
			!h.hadTrouble(down|reconfigured, earlier.startedAt):
			w.failf("completed values do not run again", "%s runs %s for %d again", h.name, r.program, r.input)
		}
	}
}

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
		if c.isAccepted && !w.canReorderValues() && !w.canLose(v, release) {
			return releases
		}
	}
	return append(releases, -1)
}

// canLose reports whether all hosts that have stored a release may have been evicted or wiped.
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

// verifyValues returns an error until all members store and have completed the latest release of each value.
func (w *world) verifyValues() error {
	agreed := make(map[*value]int)
	for _, h := range w.members {
		var report struct{ Values []valueReport }
		if r := w.askAgent(h, "get"); !r.decodeJSON(&report) {
			return fmt.Errorf("get at %s ended with %v", h.name, r)
		}
		for _, v := range w.values {
			release := -1
			if i := slices.IndexFunc(report.Values, func(r valueReport) bool { return r.Name == v.name }); i >= 0 {
				release, _ = strconv.Atoi(report.Values[i].Value) // another text is no candidate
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
		if !c.isRefused && c.client.eviction != nil || slices.ContainsFunc(w.evictions, func(e *eviction) bool {
			return e.isOpen() && strings.Contains(e.output, "secgossip set "+v.name)
		}) {
			return true
		}
		if c.isAccepted && c.begunAt.Before(w.recoveredAt) {
			break
		}
	}
	return false
}
