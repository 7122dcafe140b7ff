package runnerclient

import (
	"sync"

	"github.com/secgossip/secgossip/secgossip"
)

// delivered are the events that the runner was sent, by number, until it reports that their
// handlers have begun.
type delivered struct {
	mu           sync.Mutex
	latest       uint64
	open         map[uint64][][16]byte
	acknowledged func(keys ...[16]byte) // gets the keys of those; nil before OnAcknowledged
	early        [][16]byte             // the keys from before OnAcknowledged
}

// add returns the number of an event.
func (d *delivered) add(e secgossip.Event) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.latest++
	for _, one := range e.Each() { // the first has the key of all
		d.open[d.latest] = append(d.open[d.latest], one.Key())
	}
	return d.latest
}

// takeBegun returns the keys of events whose handlers have all begun.
func (d *delivered) takeBegun(numbers []uint64) (keys [][16]byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, number := range numbers {
		keys = append(keys, d.open[number]...)
		delete(d.open, number)
	}
	return keys
}

// Acknowledge reports that these events need not be delivered again after a restart.
func (r *Runner) Acknowledge(keys ...[16]byte) {
	r.Outcomes.Acknowledge(keys...)
	d := &r.delivered
	d.mu.Lock()
	acknowledged := d.acknowledged
	if acknowledged == nil {
		d.early = append(d.early, keys...)
	}
	d.mu.Unlock()
	if acknowledged != nil {
		acknowledged(keys...)
	}
}

// OnAcknowledged sets what is called with the keys of such events, those of before included.
func (r *Runner) OnAcknowledged(acknowledged func(keys ...[16]byte)) {
	d := &r.delivered
	d.mu.Lock()
	early := d.early
	d.acknowledged, d.early = acknowledged, nil
	d.mu.Unlock()
	acknowledged(early...)
}
