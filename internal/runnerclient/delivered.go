package runnerclient

import (
	"sync"

	"github.com/secgossip/secgossip/secgossip"
)

// pendingEvents are the events that the runner was sent, by number, until it reports that their
// handlers have begun.
type pendingEvents struct {
	mu             sync.Mutex
	latest         uint64
	keys           map[uint64][][16]byte
	onAcknowledged func(keys ...[16]byte) // gets the keys of those; nil before OnAcknowledged
	earlyKeys      [][16]byte             // the keys from before OnAcknowledged
}

// add returns the number of an event.
func (d *pendingEvents) add(e secgossip.Event) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.latest++
	for _, one := range e.Each() { // the first has the key of all
		d.keys[d.latest] = append(d.keys[d.latest], one.Key())
	}
	return d.latest
}

// takeBegun returns the keys of events whose handlers have all begun.
func (d *pendingEvents) takeBegun(numbers []uint64) (keys [][16]byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, number := range numbers {
		keys = append(keys, d.keys[number]...)
		delete(d.keys, number)
	}
	return keys
}

// Acknowledge reports that these events need not be delivered again after a restart.
func (r *Runner) Acknowledge(keys ...[16]byte) {
	r.Outcomes.Acknowledge(keys...)
	d := &r.pending
	d.mu.Lock()
	acknowledged := d.onAcknowledged
	if acknowledged == nil {
		d.earlyKeys = append(d.earlyKeys, keys...)
	}
	d.mu.Unlock()
	if acknowledged != nil {
		acknowledged(keys...)
	}
}

// OnAcknowledged sets what is called with the keys of such events, those of before included.
func (r *Runner) OnAcknowledged(acknowledged func(keys ...[16]byte)) {
	d := &r.pending
	d.mu.Lock()
	early := d.earlyKeys
	d.onAcknowledged, d.earlyKeys = acknowledged, nil
	d.mu.Unlock()
	acknowledged(early...)
}
