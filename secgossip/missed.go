package secgossip

import (
	"slices"

	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

// listMissedEvents returns the missed events that still have a handler, and that no later value has replaced. A node
// may receive the value before or after it notices the miss, so the comparison happens here.
func (n *Node) listMissedEvents() []persist.MissedEvent {
	return slices.DeleteFunc(n.events.MissedEvents(), func(one persist.MissedEvent) bool {
		if one.Name != "" && n.config.HasHandler != nil && !n.config.HasHandler(one.Name) {
			return true
		}
		value, isSet := n.Value(one.Name)
		return isSet && !value.IsRevoked && n.events.ForgetMissed(one.Name, value.Number)
	})
}
