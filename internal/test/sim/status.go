//go:build linux

package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// statusReport is the output of `status`.
type statusReport struct {
	Silent           []string
	Warnings, Advice []warning
}

type warning struct {
	What  string
	Nodes []string
}

// isAbout reports whether a warning in the status of one host concerns a host.
func (w warning) isAbout(at, h *host) bool {
	words := strings.FieldsFunc(w.What, func(r rune) bool { return strings.ContainsRune(" ,:;()", r) })
	return slices.Contains(w.Nodes, h.name) || len(w.Nodes) == 0 && at == h || slices.Contains(words, h.name)
}

// hasWarning reports whether a warning about a host contains a text.
func (r statusReport) hasWarning(at, h *host, text string) bool {
	return slices.ContainsFunc(r.Warnings, func(w warning) bool {
		return w.isAbout(at, h) && strings.Contains(w.What, text)
	})
}

// askStatus runs `status`, and checks its exit code.
func (w *world) askStatus(at *host) (report statusReport, r result) {
	if r = w.askAgent(at, "status"); r.decodeJSON(&report) && (r.code == 0) != (len(report.Warnings) == 0) {
		w.failf("exit code of status", "got %v, want exit code 0 exactly without warnings", r)
	}
	return report, r
}

// detectionTime limits how long an agent may take to notice that it reaches no other host.
const detectionTime = 30 * time.Second

func (s *step) askRandomStatus() {
	if at := s.pickAgent(); s.oneIn(2) {
		s.awaitConverged(at)
	} else {
		s.sayf("admin at %s: status", at.name)
		last := at.lastRun("work")
		hasFailed := last != nil && last.state == stateFailed && !at.hadTrouble(down|fullDisk|slowDisk, last.startedAt)
		if report, _ := s.askStatus(at); hasFailed && report.hasWarning(at, at, failureText) {
			last.isInStatus = true
		}
	}
}

// awaitConverged checks that `status --wait converged` fails on a host that has long been isolated.
func (s *step) awaitConverged(at *host) {
	r := s.callAgent(s.admin, at, "status", "--wait", "converged", "--timeout=1s")
	knowsOthers := slices.ContainsFunc(s.members, func(h *host) bool {
		return h != at && at.mustKnow(h, r.begunAt) && !h.hadTrouble(down, h.knownAt)
	})
	if r.code == 0 && knowsOthers && at.hasAlwaysHad(isolated, r.begunAt.Add(-detectionTime)) {
		s.failf("isolated hosts have not converged", "status --wait converged at %s: %v", at.name, r)
	}
}

// failureText is a part of the warning about the handler work.
const failureText = "failed for user:work"

// cause connects a warning with the facts that justify it.
type cause struct {
	text        string // a part of the warning
	isJustified func(at, h *host) bool
}

func listCauses() []cause {
	ever := func(t trouble) func(_, h *host) bool {
		return func(_, h *host) bool { return h.world.hadTrouble(t, h.world.begunAt) }
	}
	hasTrouble := func(_, h *host) bool { return h.world.hadTrouble(anyTrouble, time.Now()) }
	hasEndedValue := func(at, _ *host) bool { return slices.ContainsFunc(at.world.values, at.world.isValueEnded) }
	return []cause{
		{"no answer from", func(at, h *host) bool { return !at.canReach(h) }},
		{"no live keeper", func(at, _ *host) bool { return !slices.ContainsFunc(at.world.keepers(), at.canReach) }},
		{"cannot be written", func(_, h *host) bool { return h.hasTrouble(fullDisk) }},
		{"failed for", func(_, h *host) bool { return h.mayWarnOfFailure() }},
		{"came out of order", func(_, h *host) bool { return h.hasLateRun() }},
		{"more problems", func(_, h *host) bool { return h.mayWarnOfFailure() || h.hasLateRun() }},
		{"is not completed", hasEndedValue},
		{"new hosts do not receive value", hasEndedValue},
		{"lacks the latest value", hasEndedValue},
		{"expired while", ever(weeksPass | wrongClock)},
		{"that no member has any more", ever(weeksPass | wrongClock | lostState)},
		{"can open a TCP connection", func(_, h *host) bool { return h.IsBehindNAT }},
		{"", hasTrouble},
	}
}

// lastRun returns the latest run of a program, or nil.
func (h *host) lastRun(program string) *run {
	for _, r := range slices.Backward(h.started) {
		if r.program == program {
			return r
		}
	}
	return nil
}

// hasLateRun reports whether a program has run for an event after it ran for an event with a later Lamport time.
func (h *host) hasLateRun() bool {
	latest := make(map[string]int)
	for _, r := range h.started {
		if r.ltime < latest[r.program] {
			return true
		}
		latest[r.program] = r.ltime
	}
	return false
}

// mayWarnOfFailure reports whether the latest result that the agent has of a handler may be a failure.
func (h *host) mayWarnOfFailure() bool {
	deploys := h.settings.latest().value.programsFor("deploy")
	for _, program := range append(deploys, "work", "audit", "again", "ship", "ask", releaseName) {
		for _, r := range slices.Backward(h.started) {
			if r.program != program {
				continue
			}
			if r.state != stateDone {
				return true
			}
			if !h.hadTrouble(down|fullDisk, r.startedAt) {
				break
			}
		}
	}
	return false
}

// mustWarnOf reports whether the agent must have the failure of a run. A stop may hide the result of a run from the
// agent, but not a failure that `status` has already reported.
func (h *host) mustWarnOf(r *run) bool {
	return r != nil && r.state == stateFailed && (r.isInStatus || !h.hadTrouble(down, r.startedAt)) &&
		!h.hadTrouble(fullDisk|wiped|reconfigured|weeksPass|wrongClock, r.startedAt)
}

// verifyStatus returns an error unless `status` warns of each silent host and each failed event, and only of problems
// that exist.
func (w *world) verifyStatus(at *host) error {
	report, r := w.askStatus(at)
	if r.stdout == "" {
		return fmt.Errorf("status at %s ended with %v", at.name, r)
	}
	for _, warning := range report.Warnings {
		if !slices.ContainsFunc(listCauses(), func(c cause) bool { return w.isWarningJustified(c, at, warning) }) {
			return fmt.Errorf("status at %s warns without a cause: %+v", at.name, warning)
		}
	}
	listed, _ := w.listMembers(at, filter{})
	for _, h := range w.members {
		m, isListed := listed[h.name]
		if want := !at.canReach(h) && isListed && m.Status != "left"; slices.Contains(report.Silent, h.name) != want {
			return fmt.Errorf("status at %s must name %s as silent: %t; got %v", at.name, h.name, want, r)
		}
		last := h.lastRun("work")
		if h.mustWarnOf(last) && at.canReach(h) && !report.hasWarning(at, h, failureText) {
			return fmt.Errorf("status at %s lacks the failure of %d on %s: %v", at.name, last.input, h.name, r)
		}
	}
	return nil
}

// isWarningJustified reports whether a cause explains a warning for each member that the warning is about.
func (w *world) isWarningJustified(c cause, at *host, warning warning) bool {
	about := w.membersWhere(func(h *host) bool { return warning.isAbout(at, h) })
	if len(about) > 1 && len(warning.Nodes) == 0 {
		about = slices.DeleteFunc(about, func(h *host) bool { return h == at })
	}
	if len(about) == 0 {
		about = []*host{at}
	}
	lacksCause := func(h *host) bool { return !c.isJustified(at, h) }
	return strings.Contains(warning.What, c.text) && !slices.ContainsFunc(about, lacksCause)
}
