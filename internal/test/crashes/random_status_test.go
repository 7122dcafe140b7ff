package crashes

import (
	"fmt"
	"slices"
	"strings"
)

// statusReport is the output of `status`.
type statusReport struct {
	Node     string
	Warnings []struct {
		What  string
		Nodes []string
	}
}

// hasWarning reports whether a warning about a host contains a text.
func (r statusReport) hasWarning(h *host, text string) bool {
	for _, warning := range r.Warnings {
		isAbout := slices.Contains(warning.Nodes, h.Name) || len(warning.Nodes) == 0 && r.Node == h.Name
		if isAbout && strings.Contains(warning.What, text) {
			return true
		}
	}
	return false
}

// isSilent reports whether a warning names a host as silent.
func (r statusReport) isSilent(h *host) bool {
	for _, warning := range r.Warnings {
		if names, ok := strings.CutPrefix(warning.What, "no answer from "); ok && slices.Contains(strings.Split(names, ", "), h.Name) {
			return true
		}
	}
	return false
}

// Texts of warnings.
const (
	failedText = "failed for user:work"
	diskText   = "files cannot be written"
)

// checkStatus runs `status`, checks its exit code and returns the report.
func (w *world) checkStatus(at *host) (report statusReport) {
	end := w.runCommand(at, &report, "status", patientTimeout)
	if at.IsRunning() && (!end.hasReport || (end.code == 0) != (len(report.Warnings) == 0)) {
		w.failf("status on %s printed %+v and ended with %v, want exit code 0 exactly without warnings", at.Name, report, end)
	}
	return report
}

// verifyStatus returns an error unless `status` warns of exactly the silent hosts and the failed handlers, and of no
// disk that has space.
func (w *world) verifyStatus(at *host, listed map[string]member) error {
	report := w.checkStatus(at)
	for _, h := range w.hosts {
		m, isListed := listed[h.Name]
		if want := !at.canReach(h) && isListed && m.Status != "left"; report.isSilent(h) != want {
			return fmt.Errorf("status on %s printed %+v; want a warning that %s is silent: %t", at.Name, report, h.Name, want)
		}
		if !at.canReach(h) {
			continue
		}
		if !h.isFull && report.hasWarning(h, diskText) {
			return fmt.Errorf("status on %s printed %+v, and the disk of %s has space", at.Name, report, h.Name)
		}
		if err := w.verifyFailure(report, h); err != nil {
			return err
		}
	}
	return nil
}

// verifyFailure returns an error unless the report warns of the handler of a host exactly if its latest run has failed.
// A stop or a full disk may hide the result of a run from the agent, but not a failure that `status` has already reported.
func (w *world) verifyFailure(report statusReport, h *host) error {
	r := w.readRuns(h)
	i := slices.IndexFunc(w.events, func(e *event) bool { return e.key == r.lastEvent })
	if i < 0 {
		return nil
	}
	e, fact, got := w.events[i], r.states[r.lastEvent], report.hasWarning(h, failedText)
	isCertain := !h.wasDisturbedSince(e.firedAt) || e.isInStatus[h] && h.lastLoss.Before(e.firedAt)
	if isCertain && (fact == stateBegun || got != (fact == stateFailed)) {
		return fmt.Errorf("status on %s printed %+v, and the handler of %s has written %q for %s", report.Node, report, h.Name, fact, e.key)
	}
	if isCertain && got {
		e.isInStatus[h] = true
	}
	return nil
}
