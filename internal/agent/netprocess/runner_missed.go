package netprocess

import (
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/secgossip"
)

// missedForwarder passes the missed events that the runner reports to the node. The node delivers events while it is
// starting, so a report can arrive before the node is available. The zero value is ready to use.
type missedForwarder struct {
	mu     sync.Mutex
	target func([]secgossip.Event) // nil before setTarget
	queue  []secgossip.Event       // events that the target has not received
}

// forward passes events to the target, or stores them until setTarget is called.
func (f *missedForwarder) forward(reported []link.MissedEvent) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, e := range reported {
		f.queue = append(f.queue, secgossip.Event{
			ID: e.ID, Name: e.Name, Principal: e.Client, LTime: e.LTime, Origin: e.Origin,
			Issued: time.UnixMilli(e.IssuedAt), Digest: e.Digest, Size: e.Size,
		})
	}
	f.flushLocked()
}

// setTarget sets the function that receives the events, and calls it with the events that were reported earlier.
func (f *missedForwarder) setTarget(target func([]secgossip.Event)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.target = target
	f.flushLocked()
}

func (f *missedForwarder) flushLocked() {
	if f.target != nil && len(f.queue) > 0 {
		f.target(f.queue)
		f.queue = nil
	}
}
