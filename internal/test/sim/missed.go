//go:build linux

package sim

import (
	"slices"
	"time"
)

// This file has the checks of events that expire before a host can run them.

// canExpireOn reports whether an event has expired, and a fault may have kept it from a host until then.
func (e *event) canExpireOn(h *host) bool {
	hadFault := e.hadTrouble(h, unreachable|fullDisk|slowDisk) || h.hadPathTrouble(e.origin, e.firedAt)
	return hadFault && time.Since(e.firedAt) >= e.ttl-2*maxSkew
}

// mayHaveMissedEvent reports whether any event may have expired before all its runs on the host began.
func (h *host) mayHaveMissedEvent() bool {
	return slices.ContainsFunc(h.world.tasks, func(t *task) bool {
		e := t.event
		return e != nil && e.origin != nil && e.canExpireOn(h) &&
			(slices.Contains(e.statesOn(h), "") || h.hadTrouble(wiped, e.firedAt))
	})
}

// reportsMissed reports whether `status` warns that a host has missed or dropped an event. It also returns true if a
// coalescing event or a dismissal may have cleared the warning about e.
func (w *world) reportsMissed(h *host, e *event) bool {
	report, _ := w.askStatus(h)
	if w.hasReplacement(h, e) || w.mayBeDismissed(e.name, e.firedAt) {
		return true
	}
	return slices.ContainsFunc(report.Warnings, func(found warning) bool {
		return found.isAbout(h, h) &&
			slices.Contains([]string{"events-expired", "events-dropped", "events-lost"}, found.Code)
	})
}
