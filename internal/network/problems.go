package network

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/link"
	"github.com/secgossip/secgossip/secgossip"
)

// problemSet are the problems that this process has found on its host. The zero value is ready to use.
type problemSet struct {
	mu  sync.Mutex
	all map[string]localProblem // by the key that sets and clears it
}

type localProblem struct {
	what, next string
	isActive   func() bool // nil: until it is cleared
}

// Set reports a problem with its next step. It replaces an earlier one with the same key.
func (f *problemSet) Set(key, what, next string) { f.SetWhile(nil, key, what, next) }

// SetWhile is Set for a problem that is over as soon as holds returns false.
func (f *problemSet) SetWhile(holds func() bool, key, what, next string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.all == nil {
		f.all = make(map[string]localProblem)
	}
	f.all[key] = localProblem{what, next, holds}
}

// Clear removes the problem with that key, if there is one.
func (f *problemSet) Clear(key string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.all, key)
}

// list returns the problems that there are now.
func (f *problemSet) list() (all []secgossip.Problem) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, one := range f.all {
		if one.isActive == nil || one.isActive() {
			all = append(all, secgossip.Problem{What: one.what, Next: one.next, Severity: secgossip.SeverityWarning})
		}
	}
	slices.SortFunc(all, func(a, b secgossip.Problem) int { return cmp.Compare(a.What, b.What) })
	return all
}

// localProblems returns what this agent has found wrong on its host, for the one list that its node keeps.
func (a *agent) localProblems() []secgossip.Problem {
	all := a.problems.list()
	status := a.runner.Status()
	for _, h := range status.Handlers {
		all = append(all, handlerProblems(h, time.Now())...)
	}
	all = append(all, rootAdvice(status.Report)...)
	all = append(all, restartAdvice(status.Report)...)
	for i, p := range all {
		all[i].What, all[i].Next = a.options.paths.rewrite(p.What), a.options.paths.rewrite(p.Next)
	}
	return all
}

// rootAdvice asks for the root of the cluster to be kept away from the network. Other hosts see it too, so it says
// nothing of where the files are.
func rootAdvice(report *link.Report) []secgossip.Problem {
	advice := secgossip.Problem{Severity: secgossip.SeverityAdvice, Kind: secgossip.KindSecurity, Cause: "`secgossip init` makes the root where the first agent runs"}
	switch {
	case report.HasRoot:
		advice.What = "the key of the cluster's root is on this host, where a thief of the host finds it"
		advice.Next = "`secgossip pki move-root root.backup` writes it to an encrypted file, to keep elsewhere"
	case report.HasRootCopies:
		advice.What = "a backup with the cluster's root, or its passphrase, is still on this host"
		advice.Next = "copy them to two places elsewhere, and delete them here: ca/copies in the home names these files"
	default:
		return nil
	}
	return []secgossip.Problem{advice}
}

// restartAdvice names the settings that a reload has read and cannot apply.
func restartAdvice(report *link.Report) []secgossip.Problem {
	if len(report.Restart) == 0 {
		return nil
	}
	return []secgossip.Problem{{
		What: "changed settings need a restart: " + strings.Join(report.Restart, ", "), Severity: secgossip.SeverityAdvice,
		Cause: "they were changed and read again, and a reload cannot apply them",
		Next:  "`systemctl restart secgossip`",
	}}
}

// dropWarningPeriod is how long dropped events count as a problem.
const dropWarningPeriod = time.Hour

const slowHandlerHint = "make it faster, or let more events wait: `queue` in its settings"

// handlerProblems returns the problems of a handler. Errors of package handler end with their fix.
func handlerProblems(h *link.Handler, now time.Time) (all []secgossip.Problem) {
	shown := h.Shown()
	name := fmt.Sprintf("handler %d (%s)", shown.GetNumber(), shown.GetName())
	if degraded := shown.GetDegraded(); degraded != "" {
		what, next, found := strings.Cut(degraded, "; fix: ")
		switch {
		case found:
		case strings.HasSuffix(what, "no such file or directory"):
			next = "put it there, or name a program that exists; the handler is tried again by itself"
		case strings.Contains(what, "time limit"):
			next = "`secgossip handlers runs` shows its output; make it faster, or allow it more time: `timeout` in its settings"
		case strings.Contains(what, "dropped"):
			next = slowHandlerHint
		default:
			next = "`secgossip handlers runs` and the log of the agent say more"
		}
		all = append(all, secgossip.Problem{
			What: fmt.Sprintf("%s is degraded: %s", name, what), Next: next, Severity: secgossip.SeverityCritical,
			Cause: "its program cannot run, or is too slow",
		})
	} else { // while it is degraded, that says more
		all = append(all, runProblems(name, h.Failing)...)
	}
	if lost := time.UnixMicro(h.LastDropped); h.LastDropped != 0 && now.Sub(lost) < dropWarningPeriod {
		all = append(all, secgossip.Problem{
			What:     fmt.Sprintf("%s dropped %d events unhandled, the last at %s", name, shown.GetDropped(), lost.UTC().Format(time.RFC3339)),
			Cause:    "more events came than it could handle",
			Next:     slowHandlerHint,
			Severity: secgossip.SeverityWarning,
		})
	}
	for i := range all {
		all[i].Kind = secgossip.KindHandlers
	}
	return all
}

// runProblems returns for which events a handler failed, and for which it exited with 0 although work was refused.
// Other hosts see them too, so they say nothing of what the program has written.
func runProblems(handler string, failing []link.Failure) (all []secgossip.Problem) {
	var failed, undone []string
	for _, one := range failing {
		event := fmt.Sprintf("%s at %s", one.Event, time.UnixMicro(one.At).UTC().Format(time.RFC3339))
		if one.Why == "" {
			undone = append(undone, event)
		} else {
			failed = append(failed, fmt.Sprintf("%s (%s)", event, one.Why))
		}
	}
	if len(failed) > 0 {
		all = append(all, secgossip.Problem{
			What: fmt.Sprintf("%s failed for %s", handler, strings.Join(failed, ", ")), Severity: secgossip.SeverityCritical,
			Cause: "its program or an action ended with an exit code other than 0, or was killed",
			Next:  "`secgossip handlers runs` shows its output; fire the event again when it is mended: that ends this warning, and so does a day",
		})
	}
	if len(undone) > 0 {
		all = append(all, secgossip.Problem{
			What: fmt.Sprintf("%s may not have done all of its work for %s", handler, strings.Join(undone, ", ")), Severity: secgossip.SeverityAdvice,
			Cause: "it exited with 0 although it was refused something or left work to a background job, or the agent ended during the run",
			Next:  "`secgossip handlers runs` names what was refused, and the setting that allows it; then fire the event again",
		})
	}
	return all
}
