package inbox

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// Events often arrive in bursts, for example when a switch reboots and a whole rack fails. As in Serf, the
// agent coalesces them for handlers and streams. It delivers a batch coalescePeriod after the first event, or
// earlier if no event arrives for quiescentPeriod. Member events and user events have separate batches.
const (
	coalescePeriod  = 3 * time.Second
	quiescentPeriod = time.Second
)

// batchTimer decides when a coalescer delivers its pending events.
type batchTimer struct {
	wake      chan struct{} // signals that an event was added
	deliver   func()        // delivers all pending events
	isStopped atomic.Bool   // set by StopBatching; later events are delivered immediately

	deliverMu sync.Mutex // held during a delivery, so that StopBatching waits for it
}

func newBatchTimer(deliver func()) *batchTimer {
	return &batchTimer{wake: make(chan struct{}, 1), deliver: deliver}
}

// schedule arranges the delivery of a new pending event with the current batch. After StopBatching, it delivers
// immediately. Add the event before calling schedule, so that a concurrent StopBatching cannot miss it.
func (t *batchTimer) schedule() {
	if t.isStopped.Load() {
		t.flush()
		return
	}
	pace.WakeLoop(t.wake)
}

func (t *batchTimer) flush() {
	t.deliverMu.Lock()
	defer t.deliverMu.Unlock()
	t.deliver()
}

// StopBatching delivers the pending events. Later events are delivered immediately.
func (t *batchTimer) StopBatching() {
	t.isStopped.Store(true)
	t.flush()
}

// DeliverBatches delivers batches until ctx is cancelled. Call StopBatching to deliver the remaining events.
func (t *batchTimer) DeliverBatches(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.wake:
		}
		if !t.awaitBatch(ctx) {
			return
		}
		t.flush()
	}
}

// awaitBatch waits until the current batch is due. It returns false if ctx is cancelled.
func (t *batchTimer) awaitBatch(ctx context.Context) bool {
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
		case <-t.wake:
			quiet.Reset(quiescentPeriod)
		}
	}
}

// Member event kinds that the coalescer treats specially. Among Serf's kinds, only kindUpdate may be
// delivered twice in a row for the same member. kindEvict and kindQuarantine do not exist in Serf. They are
// delivered in addition to a Serf event and never replace it.
const (
	kindUpdate     = "member-update"
	kindReap       = "member-reap"
	kindEvict      = "member-evict"
	kindQuarantine = "member-quarantine"
)

// MemberCoalescer coalesces member events. For each member it stores at most one pending event of Serf's
// kinds, and one of each other kind. It also remembers the last delivered kind until the member is reaped.
type MemberCoalescer struct {
	*batchTimer
	emit func(kind string, members []secgossip.Member)

	mu             sync.Mutex
	pendingChanges map[pendingKey]memberChange // newest undelivered event for each key
	lastKinds      map[string]string           // last delivered Serf event kind, by member name
}

// pendingKey identifies a pending member event. extraKind is empty for Serf's kinds, so that these replace
// each other.
type pendingKey struct{ member, extraKind string }

type memberChange struct {
	kind      string
	member    secgossip.Member
	hasUpdate bool // a member-update was merged into this event
}

// NewMemberCoalescer returns a coalescer that calls emit once for each kind of event in a batch.
func NewMemberCoalescer(emit func(kind string, members []secgossip.Member)) *MemberCoalescer {
	c := &MemberCoalescer{
		emit: emit, pendingChanges: make(map[pendingKey]memberChange), lastKinds: make(map[string]string),
	}
	c.batchTimer = newBatchTimer(c.emitPending)
	return c
}

// AddMemberEvent queues a member event, which replaces the pending event with the same key. As an exception, a
// member-update is merged into a pending event of another kind.
func (c *MemberCoalescer) AddMemberEvent(kind string, m secgossip.Member) {
	key := pendingKey{member: m.Name}
	if kind == kindEvict || kind == kindQuarantine {
		key.extraKind = kind
	}
	next := memberChange{kind: kind, member: m}
	c.mu.Lock()
	// Large tags arrive as an update shortly after the join. That update must not hide the pending join event.
	if before, ok := c.pendingChanges[key]; ok && kind == kindUpdate && before.kind != kindUpdate {
		next.kind, next.hasUpdate = before.kind, true
	}
	c.pendingChanges[key] = next
	c.mu.Unlock()
	c.schedule()
}

func (c *MemberCoalescer) emitPending() {
	c.mu.Lock()
	pending := c.pendingChanges
	c.pendingChanges = make(map[pendingKey]memberChange)
	byKind := make(map[string][]secgossip.Member)
	for key, ch := range pending {
		if key.extraKind == "" {
			// Deliver the second leave event of a temporary host that has vanished, so that handlers remove
			// the host from their lists.
			hasVanished := ch.member.State == secgossip.StateVanished
			if c.lastKinds[key.member] == ch.kind && ch.kind != kindUpdate && !hasVanished {
				if !ch.hasUpdate {
					continue
				}
				ch.kind = kindUpdate
			}
			c.lastKinds[key.member] = ch.kind
			if ch.kind == kindReap {
				delete(c.lastKinds, key.member)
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

// EventCoalescer coalesces user events that have the Coalesce flag. For each name, it delivers only the
// events with the latest Lamport time. Superseded events count as handled, and remain in the node's journal.
type EventCoalescer struct {
	*batchTimer
	emit         func(secgossip.Event)
	onSuperseded func(secgossip.Event)

	mu            sync.Mutex
	pendingEvents []secgossip.Event // undelivered events in order of arrival
	latestLTime   map[string]uint64 // highest Lamport time of the pending events, by event name
	bytes         int               // total size of the pending events
}

const (
	// maxPendingEvents and maxPendingBytes limit a batch of user events. A full batch is delivered
	// immediately, so that no event is lost.
	maxPendingEvents = 1024
	maxPendingBytes  = 4 << 20
)

// NewEventCoalescer returns a coalescer that passes each event to emit, or a replaced event to onSuperseded.
func NewEventCoalescer(emit, onSuperseded func(secgossip.Event)) *EventCoalescer {
	c := &EventCoalescer{emit: emit, onSuperseded: onSuperseded, latestLTime: make(map[string]uint64)}
	c.batchTimer = newBatchTimer(c.emitPending)
	return c
}

// AddEvent adds e to the current batch if e can be coalesced. Otherwise it delivers the batch and then e.
func (c *EventCoalescer) AddEvent(e secgossip.Event) {
	if c.canCoalesce(e, time.Now()) {
		c.addUserEvent(e)
		return
	}
	c.flush() // e must not overtake an event that waits for its batch
	c.emit(e)
}

// canCoalesce reports whether e has the Coalesce flag and cannot expire before its batch is delivered.
func (c *EventCoalescer) canCoalesce(e secgossip.Event, now time.Time) bool {
	return e.Coalesce && e.Expires.After(now.Add(coalescePeriod+quiescentPeriod))
}

// hasEventFromFuture reports whether e or a pending event is not valid yet, because the clock was set back after its
// verification. The runner refuses such an event, so it must not replace a valid event.
func (c *EventCoalescer) hasEventFromFuture(e secgossip.Event) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	limit := time.Now().Add(pki.Tolerance)
	isFromFuture := func(e secgossip.Event) bool { return e.Issued.After(limit) }
	return isFromFuture(e) || slices.ContainsFunc(c.pendingEvents, isFromFuture)
}

// addUserEvent queues e. Superseded events keep their place in the batch, because an action with an argument runs them.
func (c *EventCoalescer) addUserEvent(e secgossip.Event) {
	if c.hasEventFromFuture(e) {
		c.flush()
	}
	c.mu.Lock()
	c.pendingEvents = append(c.pendingEvents, e)
	c.latestLTime[e.Name] = max(c.latestLTime[e.Name], e.LTime)
	c.bytes += eventSize(e)
	full := len(c.pendingEvents) >= maxPendingEvents || c.bytes >= maxPendingBytes
	c.mu.Unlock()
	if full {
		c.flush()
		return
	}
	c.schedule()
}

func eventSize(e secgossip.Event) int { return len(e.Payload) + len(e.Raw) }

func (c *EventCoalescer) emitPending() {
	c.mu.Lock()
	pending := c.pendingEvents
	c.pendingEvents = nil
	latest := c.latestLTime
	c.latestLTime = make(map[string]uint64)
	c.bytes = 0
	c.mu.Unlock()
	for _, e := range pending {
		if e.LTime < latest[e.Name] {
			c.onSuperseded(e)
		} else {
			c.emit(e)
		}
	}
}
