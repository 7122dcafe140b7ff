package events

import "github.com/secgossip/secgossip/secgossip/internal/persist"

// ForgetMissed removes the missed events of a name if they all precede ltime, the Lamport time of a value
// with that name. It reports whether it removed them. An operator who fired such an event again would undo
// the value.
func (b *Bus) ForgetMissed(name string, ltime uint64) bool {
	isReplaced := func(missed persist.MissedEvent) bool { return missed.Name == name && missed.LTime < ltime }
	isRemoved := b.missedEvents.removeMissed(isReplaced)
	if isRemoved {
		b.SaveSoon()
	}
	return isRemoved
}
