package crashes

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// queryReport is the output of `query`.
type queryReport struct {
	Acks, Missing []string
	Responses     map[string]string
	Unanswered    []struct{ Node, Reason, Detail string }
}

// askQuery sends a random query, and checks the report of the command.
func (w *world) askQuery(at *host) {
	t, f, begun := w.pickTask("query"), w.pickFilter(), time.Now()
	w.logStep("ask %q at %s with %q", t, at.Name, f.flags())
	var report queryReport
	end, reachable := w.runWithFault(at, &report, slices.Concat([]string{"query", "--timeout=2s"}, f.flags(), []string{"ask", t.String()})...)
	w.logStep("query printed %+v, exit code %d", report, end.code)
	if !end.hasReport {
		return
	}
	answered := slices.Collect(maps.Keys(report.Responses))
	for name, text := range report.Responses {
		h := w.byName[name]
		_, isSelected := f.matchVersions(h, h.tagsSince(begun))
		fact, want := w.readRuns(h).states[t.key], fmt.Sprintln(t.key, name)
		if text != want || fact != stateDone || !isSelected {
			w.failf("query %q shows the answer %q of %s, want %q; the handler has written %q", f.flags(), text, name, want, fact)
		}
	}
	for _, one := range report.Unanswered {
		answered = append(answered, one.Node)
		if one.Reason == stateFailed && one.Detail == "exit code 3" && one.Node != t.failingHost {
			w.failf("query reports that the handler of %s failed, want only %s", one.Node, t.failingHost)
		}
	}
	w.checkTargets("query", at, f, answered, report.Missing)
	w.checkReachable("query", at, reachable, slices.Concat(answered, report.Acks))
	want := exitCodeOfTargets(len(answered)+len(report.Acks), len(report.Missing)+len(report.Unanswered))
	w.checkExitCode("query", end, want, report)
}

// verifyQuery returns an error unless each reachable host with disk space answers a query.
func (w *world) verifyQuery(at *host) error {
	if at.isFull {
		return nil
	}
	t := task{key: fmt.Sprint("probe-", time.Now().UnixNano()), failingHost: "-", slowHost: "-"}
	var report queryReport
	end := w.runCommand(at, &report, "query", "--timeout=5s", "ask", t.String())
	for _, h := range w.hostsWhere(at.canReach) {
		if want := fmt.Sprintln(t.key, h.Name); !h.isFull && report.Responses[h.Name] != want {
			return fmt.Errorf("query on %s printed %+v and ended with %v, want the answer %q", at.Name, report, end, want)
		}
	}
	return nil
}
