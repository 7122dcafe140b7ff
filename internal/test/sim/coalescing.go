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

// canReplace reports whether a host may skip the other event for e.
func (e *event) canReplace(other *event) bool {
	return e != other && e.name == "ship" && other.name == "ship" && !other.isLaterThan(e)
}

// hasReplacement reports whether any fired event can replace e. That event may still wait for its run.
func (w *world) hasReplacement(e *event) bool {
	for _, t := range w.tasks {
		if t.event != nil && t.event.origin != nil && t.event.canReplace(e) {
			return true
		}
	}
	return false
}

// isReplacedOn reports whether a host has started an event that can replace e.
func (e *event) isReplacedOn(h *host) bool {
	return slices.ContainsFunc(h.started, func(r *run) bool {
		return r.program == "ship" && r.startedAt.After(e.firedAt.Add(-2*maxSkew)) &&
			h.world.tasks[r.input].event.canReplace(e)
	})
}
