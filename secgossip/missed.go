package secgossip

import (
	"slices"

	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

// listMissedEvents returns the missed events that still have a handler, and that no later value has replaced. A node
// may receive the value before or after it notices the miss, so the comparison happens here.
func (n *Node) listMissedEvents() []persist.MissedEvent {
	return slices.DeleteFunc(n.events.MissedEvents(), func(missed persist.MissedEvent) bool {
		if missed.Name != "" && n.config.HasHandler != nil && !n.config.HasHandler(missed.Name) {
			return true
		}
		value, isSet := n.Value(missed.Name)
		return isSet && !value.IsRevoked && n.events.ForgetMissed(missed.Name, value.Number)
	})
}
