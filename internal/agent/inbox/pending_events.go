package inbox

import (
	"sync"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/secgossip"
)

// pendingEvents maps the message number of each event that was sent to the runner to the event's keys. An
// entry is removed when the runner releases the event.
type pendingEvents struct {
	mu             sync.Mutex
	latestNumber   uint64
	keys           map[uint64][][16]byte
	onAcknowledged func(keys ...[16]byte) // callback of SetAcknowledger, or nil
	earlyKeys      [][16]byte             // keys that were acknowledged before the callback was set
}

// addEvent registers an event and returns its message number.
func (p *pendingEvents) addEvent(e secgossip.Event) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.latestNumber++
	p.keys[p.latestNumber] = listEventKeys(e)
	return p.latestNumber
}

// listEventKeys returns the key of each single event. In a batch, the first event has the key of the whole batch.
func listEventKeys(e secgossip.Event) (keys [][16]byte) {
	for _, single := range e.Each() {
		keys = append(keys, single.Key())
	}
	return keys
}

// takeEventKeys removes the events with these numbers and returns their keys.
func (p *pendingEvents) takeEventKeys(numbers []uint64) (keys [][16]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, number := range numbers {
		keys = append(keys, p.keys[number]...)
		delete(p.keys, number)
	}
	return keys
}

// ApplyProgress acknowledges the released events, and wakes the waits.
func (in *Inbox) ApplyProgress(m *link.Progress) {
	if len(m.ReleasedEvents) > 0 {
		in.acknowledgeEvents(in.pendingEvents.takeEventKeys(m.ReleasedEvents)...)
	}
	if m.HasValueChange {
		in.heldValues.Notify()
	}
	in.heldOutcomes.Notify()
}

// acknowledgeEvents reports that these events need not be delivered again after a restart.
func (in *Inbox) acknowledgeEvents(keys ...[16]byte) {
	in.acceptedEvents.removeEvents(keys...)
	in.heldOutcomes.Notify()
	pending := &in.pendingEvents
	pending.mu.Lock()
	acknowledged := pending.onAcknowledged
	if acknowledged == nil {
		pending.earlyKeys = append(pending.earlyKeys, keys...)
	}
	pending.mu.Unlock()
	if acknowledged != nil {
		acknowledged(keys...)
	}
}

// SetAcknowledger sets the callback that receives the keys of acknowledged events. It calls the callback at
// once with the keys that were acknowledged earlier.
func (in *Inbox) SetAcknowledger(acknowledged func(keys ...[16]byte)) {
	pending := &in.pendingEvents
	pending.mu.Lock()
	earlyKeys := pending.earlyKeys
	pending.onAcknowledged, pending.earlyKeys = acknowledged, nil
	pending.mu.Unlock()
	acknowledged(earlyKeys...)
}
