//go:build linux

package sim

import (
	"fmt"
	"maps"
	"slices"
)

// queryReport is the output of `query`.
type queryReport struct {
	Acks, Missing []string
	Responses     map[string]string
	Unanswered    []struct{ Node, Reason, Detail string }
}

// longAnswer is a number of bytes that needs several packets.
const longAnswer = 3000

// askRandomQuery sends a query, and checks the report of the command.
func (s *step) askRandomQuery() {
	at, t, f := s.pickAgent(), s.newTask(0), s.pickFilter()
	t.answerPadding = pick(s, 0, 0, longAnswer, 10*longAnswer)
	var report queryReport
	args := slices.Concat([]string{"query", "--timeout=3s"}, f.flags(), []string{"ask", t.payload})
	r := s.callAgent(s.admin, at, args...)
	if !r.decodeJSON(&report) {
		return
	}
	answered := slices.Sorted(maps.Keys(report.Responses))
	s.checkReachable("query", at, r, slices.Concat(answered, report.Acks))
	for _, name := range answered {
		h := s.findHost(name)
		_, isSelected := f.matchHost(h, r.begunAt)
		fact := h.stateOf(runKey{"ask", t.number})
		s.expectf("answers are true", report.Responses[name] == t.answerOf(h) && fact == stateDone && isSelected,
			"the run on %s is %q, and the filter is %q: %v", name, fact, f.flags(), r)
	}
	for _, u := range report.Unanswered {
		answered = append(answered, u.Node)
		if u.Detail == fmt.Sprint("exit code ", failureCode) {
			s.expectf("answers are true", s.findHost(u.Node) == t.failingHost, "%s has not failed: %v", u.Node, r)
		}
	}
	s.checkTargets("query", at, f, r, answered, report.Missing)
	s.checkAnswers("query", at, f, r, slices.DeleteFunc(slices.Clone(report.Missing),
		func(name string) bool { return slices.Contains(report.Acks, name) }))
	if len(answered)+len(report.Missing) > 0 {
		s.checkExitCode("query", r, silentIf(len(report.Missing)+len(report.Unanswered)))
	} else {
		s.expectf("success needs a selected host", r.code != 0, "query %q: %v", f.flags(), r)
	}
}

// verifyQuery returns an error unless each reachable host with disk space answers a query.
// The answers do not fit into a packet, because all waiting commands use short answers.
func (w *world) verifyQuery(at *host) error {
	if at.hasTrouble(fullDisk) {
		return nil
	}
	t := w.newStep(0).newTask(0)
	t.answerPadding = longAnswer
	var report queryReport
	r := w.askAgent(at, "query", "--timeout=8s", "ask", t.payload)
	r.decodeJSON(&report)
	for _, h := range w.membersWhere(at.canReach) {
		if !h.hasTrouble(fullDisk) && report.Responses[h.name] != t.answerOf(h) {
			return fmt.Errorf("a query at %s has no answer from %s: %v", at.name, h.name, r)
		}
	}
	return nil
}
