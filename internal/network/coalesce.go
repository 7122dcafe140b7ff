package network

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/secgossip"
)

// Events often come in bursts: a switch that reboots takes a whole rack with it, and of a
// hundred events for a hundred changes only the last one matters. Handlers and streams get
// them coalesced, as from Serf: together, after quantum, or as soon as nothing has come for
// quiescent. Member events and events of clients are gathered separately.
const (
	coalescePeriod  = 3 * time.Second
	quiescentPeriod = time.Second
)

// batchTimer decides when gathered events are delivered.
type batchTimer struct {
	wake      chan struct{} // gets a token when something was gathered
	deliver   func()        // delivers everything that was gathered
	isStopped atomic.Bool   // set by stopWaves: everything is delivered at once

	deliverMu sync.Mutex // held during a delivery, so that stop waits for it
}

func newBatchTimer(deliver func()) *batchTimer {
	return &batchTimer{wake: make(chan struct{}, 1), deliver: deliver}
}

// schedule reports that something was gathered. It is delivered with the rest, or at once after
// stop. Gather it before the call, so that stop misses nothing.
func (w *batchTimer) schedule() {
	if w.isStopped.Load() {
		w.flush()
		return
	}
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

func (w *batchTimer) flush() {
	w.deliverMu.Lock()
	defer w.deliverMu.Unlock()
	w.deliver()
}

// stop delivers what is gathered. From then on events are delivered at once.
func (w *batchTimer) stop() {
	w.isStopped.Store(true)
	w.flush()
}

// run delivers until ctx ends. Events that are still gathered then are left to stopWaves.
func (w *batchTimer) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		}
		if !w.awaitBatch(ctx) {
			return
		}
		w.flush()
	}
}

// awaitBatch waits until it is time to deliver. It returns false when ctx ends.
func (w *batchTimer) awaitBatch(ctx context.Context) bool {
	longest, quiet := time.NewTimer(coalescePeriod), time.NewTimer(quiescentPeriod)
	defer longest.Stop()
	defer quiet.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-longest.C:
			return true
		case <-quiet.C:
			return true
		case <-w.wake:
			quiet.Reset(quiescentPeriod)
		}
	}
}

// kindUpdate is the only one of Serf's kinds that is delivered several times in a row for one
// member. The kinds that Serf does not have come in addition to one of Serf's, and neither
// replaces the other.
const (
	kindUpdate     = "member-update"
	kindReap       = "member-reap"
	kindEvict      = "member-evict"
	kindQuarantine = "member-quarantine"
)

// memberCoalescer gathers member events. For each member it holds at most one event of Serf's kinds,
// one of each other kind, and the kind that was delivered last, until the member is reaped.
type memberCoalescer struct {
	*batchTimer
	emit func(kind string, members []secgossip.Member)

	mu      sync.Mutex
	pending map[pendingKey]memberChange // the newest event
	last    map[string]string           // by member: which of Serf's kinds was delivered last
}

// pendingKey is a member, and the kind unless it is one of Serf's.
type pendingKey struct{ member, extraKind string }

type memberChange struct {
	kind      string
	member    secgossip.Member
	hasUpdate bool // an update came after it
}

func newMemberCoalescer(tell func(kind string, members []secgossip.Member)) *memberCoalescer {
	c := &memberCoalescer{emit: tell, pending: make(map[pendingKey]memberChange), last: make(map[string]string)}
	c.batchTimer = newBatchTimer(c.emitPending)
	return c
}

// add gathers an event.
func (c *memberCoalescer) add(kind string, m secgossip.Member) {
	key := pendingKey{member: m.Name}
	if kind == kindEvict || kind == kindQuarantine {
		key.extraKind = kind
	}
	next := memberChange{kind: kind, member: m}
	c.mu.Lock()
	// Long tags come a moment after their member, who has joined all the same.
	if before, ok := c.pending[key]; ok && kind == kindUpdate && before.kind != kindUpdate {
		next.kind, next.hasUpdate = before.kind, true
	}
	c.pending[key] = next
	c.mu.Unlock()
	c.schedule()
}

func (c *memberCoalescer) emitPending() {
	c.mu.Lock()
	pending := c.pending
	c.pending = make(map[pendingKey]memberChange)
	byKind := make(map[string][]secgossip.Member)
	for key, ch := range pending {
		if key.extraKind == "" {
			if c.last[key.member] == ch.kind && ch.kind != kindUpdate {
				if !ch.hasUpdate {
					continue
				}
				ch.kind = kindUpdate
			}
			c.last[key.member] = ch.kind
			if ch.kind == kindReap {
				delete(c.last, key.member)
			}
		}
		byKind[ch.kind] = append(byKind[ch.kind], ch.member)
	}
	c.mu.Unlock()
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		members := byKind[kind]
		slices.SortFunc(members, func(a, b secgossip.Member) int { return cmp.Compare(a.Name, b.Name) })
		c.emit(kind, members)
	}
}

// eventCoalescer gathers those events of clients that may be coalesced. Of each name only the
// events with the latest Lamport time are delivered. The others count as handled: the node's
// journal has them.
type eventCoalescer struct {
	*batchTimer
	emit         func(secgossip.Event)
	onSuperseded func(secgossip.Event)

	mu          sync.Mutex
	pending     []secgossip.Event // in the order of arrival
	latestLTime map[string]uint64 // by name: the Lamport time of those in pending
	bytes       int               // size of pending
}

const (
	// maxPendingEvents and maxGatheredBytes bound pending. When it is full it is delivered at once,
	// so that nothing is lost.
	maxPendingEvents = 1024
	maxPendingBytes  = 4 << 20
)

func newEventCoalescer(tell, leftOut func(secgossip.Event)) *eventCoalescer {
	c := &eventCoalescer{emit: tell, onSuperseded: leftOut, latestLTime: make(map[string]uint64)}
	c.batchTimer = newBatchTimer(c.emitPending)
	return c
}

// canCoalesce reports whether an event is gathered. One that could expire before it is
// delivered is not.
func (c *eventCoalescer) canCoalesce(e secgossip.Event, now time.Time) bool {
	return e.Coalesce && e.Expires.After(now.Add(coalescePeriod+quiescentPeriod))
}

// add gathers an event.
func (c *eventCoalescer) add(e secgossip.Event) {
	c.mu.Lock()
	newest, ok := c.latestLTime[e.Name]
	var out []secgossip.Event
	switch {
	case ok && e.LTime < newest:
		out = append(out, e)
	case ok && e.LTime > newest:
		c.pending = slices.DeleteFunc(c.pending, func(p secgossip.Event) bool {
			if p.Name != e.Name {
				return false
			}
			out = append(out, p)
			c.bytes -= eventSize(p)
			return true
		})
		fallthrough
	default:
		c.pending, c.latestLTime[e.Name] = append(c.pending, e), e.LTime
		c.bytes += eventSize(e)
	}
	full := len(c.pending) >= maxPendingEvents || c.bytes >= maxPendingBytes
	c.mu.Unlock()
	for _, e := range out {
		c.onSuperseded(e)
	}
	if full {
		c.flush()
		return
	}
	c.schedule()
}

func eventSize(e secgossip.Event) int { return len(e.Payload) + len(e.Raw) }

func (c *eventCoalescer) emitPending() {
	c.mu.Lock()
	pending := c.pending
	c.pending, c.latestLTime, c.bytes = nil, make(map[string]uint64), 0
	c.mu.Unlock()
	for _, e := range pending {
		c.emit(e)
	}
}
