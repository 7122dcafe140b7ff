//go:build linux

package sim

import (
	"slices"
	"time"
)

// fireSuccessor fires another coalescing event after e, often with another client and through another agent.
func (s *step) fireSuccessor(e *event) {
	time.Sleep(pick(s, 0, 0, 5*time.Second))
	s.fireEvent(s.pickClient(), pick(s, e.origin, s.pickAgent()), s.newEvent(e.name, e.filter), waitNone)
}

// isLaterThan reports whether the manual promises that e is the later event: its agent had received the other event
// before e was fired.
func (e *event) isLaterThan(other *event) bool {
	agent := e.origin
	if agent.hadTrouble(wiped, other.firedAt) || other.hadTrouble(agent, wrongClock) {
		return false
	}
	runs := agent.runs[runKey{other.name, other.number}]
	if len(runs) > 0 && runs[0].startedAt.Before(e.firedAt) {
		return true
	}
	hasEnded := !other.acceptedAt.IsZero() && other.acceptedAt.Before(e.firedAt)
	return hasEnded && (other.origin == agent || slices.Contains(other.confirmed, agent.name))
}

// canReplaceOn reports whether a host may skip the other event for e, because both can belong to one burst there.
func (e *event) canReplaceOn(h *host, other *event) bool {
	if e == other || e.name != "ship" || other.name != "ship" || other.isLaterThan(e) {
		return false
	}
	runs := h.runs[runKey{e.name, e.number}]
	return len(runs) == 0 || runs[len(runs)-1].startedAt.After(other.firedAt)
}

// hasReplacement reports whether any fired event can replace e on a host. That event may still wait for its run.
func (w *world) hasReplacement(h *host, e *event) bool {
	for _, t := range w.tasks {
		if t.event != nil && t.event.origin != nil && t.event.canReplaceOn(h, e) {
			return true
		}
	}
	return false
}

// isReplacedOn reports whether a host has started an event that can replace e.
func (e *event) isReplacedOn(h *host) bool {
	return slices.ContainsFunc(h.started, func(r *run) bool {
		return r.program == "ship" && h.world.tasks[r.input].event.canReplaceOn(h, e)
	})
}
