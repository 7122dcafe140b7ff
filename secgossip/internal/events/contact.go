package events

import (
	"sync"
	"time"
)

const (
	// maxSilence is the time without a summary after which a node counts as cut off.
	maxSilence = 4 * quietInterval

	// minContact is how long a node that was cut off requests a missing event before that event can count as lost.
	minContact = MissingAfter / 2
)

// contact tracks whether the summaries of members arrive, in packets or streams. A node that is cut off must not skip a
// missing event, because the members may still have it. The zero value has no contact.
type contact struct {
	mu          sync.Mutex
	first, last time.Time // arrivals since the latest silence
}

func (c *contact) noteSummary() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.last) > maxSilence {
		c.first = time.Now()
	}
	c.last = time.Now()
}

// lastSilenceEnd returns when summaries began to arrive after the latest silence.
func (c *contact) lastSilenceEnd() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.first
}

// isSteady reports whether summaries have arrived for at least minContact, and still arrive.
func (c *contact) isSteady() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.last) <= maxSilence && time.Since(c.first) >= minContact
}
