package netprocess

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/secgossip"
)

// problemSet holds the problems that this process has detected on its host. The zero value is ready to use.
type problemSet struct {
	mu    sync.Mutex
	byKey map[string]localProblem // indexed by the key that is passed to Set and Clear
}

type localProblem struct {
	description, hint string
	isActive          func() bool // if nil, the problem is active until Clear
}

// Set adds a problem with its description and hint. It replaces an earlier problem with the same key.
func (f *problemSet) Set(key, description, hint string) { f.SetWhile(nil, key, description, hint) }

// SetWhile is like Set, but the problem is listed only while isActive returns true.
func (f *problemSet) SetWhile(isActive func() bool, key, description, hint string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byKey == nil {
		f.byKey = make(map[string]localProblem)
	}
	f.byKey[key] = localProblem{description, hint, isActive}
}

// Clear removes the problem with that key, if there is one.
func (f *problemSet) Clear(key string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.byKey, key)
}

// listActive returns the active problems, sorted by description.
func (f *problemSet) listActive() (all []secgossip.Problem) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, one := range f.byKey {
		if one.isActive == nil || one.isActive() {
			all = append(all, secgossip.Problem{What: one.description, Next: one.hint, Severity: secgossip.SeverityWarning})
		}
	}
	slices.SortFunc(all, func(a, b secgossip.Problem) int { return cmp.Compare(a.What, b.What) })
	return all
}

// localProblems returns the problems of this host, including those of its handlers. The node adds them to the
// cluster's problem list.
func (a *agent) localProblems() []secgossip.Problem {
	all := a.problems.listActive()
	status, _ := a.runner.Status() // after an error, the previous status
	for _, h := range status.Handlers {
		all = append(all, handlerProblems(h, time.Now())...)
	}
	all = append(all, lateRunProblems(status)...)
	all = append(all, valueProblems(status)...)
	all = append(all, rootAdvice(status)...)
	all = append(all, unusedFileProblems(status)...)
	all = append(all, nestedHomeProblems(status)...)
	all = append(all, restartAdvice(status)...)
	for i, p := range all {
		all[i].What, all[i].Next = a.options.paths.rewrite(p.What), a.options.paths.rewrite(p.Next)
	}
	return all
}

// rootAdvice advises the operator to move the cluster's root key, or its backup, off this host. The advice
// contains no absolute paths, because other hosts receive it too.
func rootAdvice(report *link.Report) []secgossip.Problem {
	advice := secgossip.Problem{Severity: secgossip.SeverityAdvice, Kind: secgossip.KindSecurity, Cause: "`secgossip init` makes the root where the first agent runs"}
	switch {
	case report.HasRoot:
		advice.What = "the key of the cluster's root is on this host, where an attacker who controls the host can take it"
		advice.Next = "`secgossip pki move-root root.backup` writes it to an encrypted file, to keep elsewhere"
	case report.HasRootCopies:
		advice.What = "a backup with the cluster's root, or its passphrase, is still on this host"
		advice.Next = "copy them to two places elsewhere, and delete them here: ca/copies in the home names these files"
	default:
		return nil
	}
	return []secgossip.Problem{advice}
}

// nestedHomeProblems returns a problem while the home contains another home.
func nestedHomeProblems(report *link.Report) []secgossip.Problem {
	if report.NestedHome == "" {
		return nil
	}
	return []secgossip.Problem{{
		What: fmt.Sprintf("another home was copied into this one, as %s, and is not used", report.NestedHome),
		Next: "if it should replace this home, stop the agent and swap the two; " +
			"otherwise remove it, because it contains keys",
		Severity: secgossip.SeverityWarning,
	}}
}

// restartAdvice returns advice that lists the changed settings that a reload cannot apply.
func restartAdvice(report *link.Report) []secgossip.Problem {
	if len(report.Restart) == 0 {
		return nil
	}
	return []secgossip.Problem{{
		What: "changed settings need a restart: " + strings.Join(report.Restart, ", "), Severity: secgossip.SeverityAdvice,
		Cause: "they were changed, and a reload cannot apply them",
		Next:  "`systemctl restart secgossip`",
	}}
}

// dropWarningPeriod is how long a handler's dropped events are reported as a problem.
const dropWarningPeriod = time.Hour

const slowHandlerHint = "make it faster, or let more events wait: `queue` in its settings"

// handlerProblems returns the problems of a handler. If an error from package handler ends with "; fix: ...",
// that part becomes the hint.
func handlerProblems(h link.Handler, now time.Time) (all []secgossip.Problem) {
	shown := h.Record
	name := fmt.Sprintf("handler %d (%s)", shown.GetNumber(), shown.GetName())
	if degraded := shown.GetDegraded(); degraded != "" {
		what, next, found := shell.CutFix(degraded)
		switch {
		case found:
		case strings.HasSuffix(what, "no such file or directory"):
			next = "put it there, or name a program that exists; the agent retries the handler automatically"
		case strings.HasPrefix(what, "it cannot run"): // there is no run to show
			next = "fix this cause, and check the result on that host with `secgossip agent --check`; the agent retries the handler automatically"
		case strings.Contains(what, "time limit"):
			next = "`secgossip handlers runs` shows its output; make it faster, or allow it more time: `timeout` in its settings"
		case strings.Contains(what, "dropped"):
			next = slowHandlerHint
		default:
			next = "`secgossip handlers runs` and the log of the agent show details"
		}
		all = append(all, secgossip.Problem{
			What: fmt.Sprintf("%s is degraded: %s", name, what), Next: next, Severity: secgossip.SeverityCritical,
			Cause: "its program cannot run, or is too slow",
		})
	} else { // failed runs add no information for a degraded handler
		all = append(all, failedRunProblems(name, h.Failures)...)
	}
	if lost := time.UnixMicro(h.LastDropped); h.LastDropped != 0 && now.Sub(lost) < dropWarningPeriod {
		all = append(all, secgossip.Problem{
			What:     fmt.Sprintf("%s dropped %d events unhandled, the last at %s", name, shown.GetDropped(), lost.UTC().Format(time.RFC3339)),
			Cause:    "more events came than it could handle",
			Next:     slowHandlerHint + ". This warning ends an hour after the last drop",
			Severity: secgossip.SeverityWarning,
		})
	}
	for i := range all {
		all[i].Kind = secgossip.KindHandlers
	}
	return all
}

// failedRunProblems returns a warning for the failed runs of a handler. It returns advice for the failed runs of its
// earlier versions, and for the runs that may have left work undone. The problems contain no program output, because
// other hosts receive them too.
func failedRunProblems(handler string, failing []link.Failure) (all []secgossip.Problem) {
	var failed, outdated, undone []string
	for _, one := range failing {
		event := fmt.Sprintf("%s at %s", one.Event, time.UnixMicro(one.Time).UTC().Format(time.RFC3339))
		switch {
		case one.Reason == "":
			undone = append(undone, event)
		case one.IsOutdated:
			outdated = append(outdated, fmt.Sprintf("%s (%s)", event, one.Reason))
		default:
			failed = append(failed, fmt.Sprintf("%s (%s)", event, one.Reason))
		}
	}
	if len(failed) > 0 {
		all = append(all, secgossip.Problem{
			What: fmt.Sprintf("%s failed for %s", handler, strings.Join(failed, ", ")), Severity: secgossip.SeverityCritical,
			Cause: "its program or an action ended with an exit code other than 0, or was killed",
			Next:  "`secgossip handlers runs` shows its output; fire the event again after you have fixed the cause; that ends this warning, which otherwise lasts a day",
		})
	}
	if len(outdated) > 0 {
		all = append(all, secgossip.Problem{
			What:     fmt.Sprintf("%s was changed after it failed for %s", handler, strings.Join(outdated, ", ")),
			Cause:    "the handler may work now, but it has not run for these events again",
			Next:     "fire them again if they still matter. This advice ends then, or a day after the failure",
			Severity: secgossip.SeverityAdvice,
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
