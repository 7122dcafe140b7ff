package handler

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// queue holds the events that wait for one handler. Threat C14: push never
// waits, because membership must not feel a handler that hangs.
type queue struct {
	most   int           // events
	room   int           // bytes of payloads: maxQueuedPayload; a test has less
	spill  *spill        // for payloads that are too many for memory; nil: they stay there
	lost   func(Event)   // is told of what had to go; nil: nobody is
	inHand *atomic.Int64 // counts the events that were taken, until finishEvent

	mu          sync.Mutex
	events      []queued // those that wait, oldest first
	taken       []uint64 // turns of those in hand
	payload     int      // bytes of their payloads
	inMemory    int      // bytes of those that are in memory
	dropped     uint64
	droppedAt   time.Time // when the last of these was dropped
	overflowing bool
	ready       chan struct{} // holds a token when the queue may not be empty
}

// queued is an event that waits.
type queued struct {
	event   Event
	spilled *spilled // its payload, if that is not in the event
}

func (e queued) queuedSize() int {
	if e.spilled != nil {
		return e.spilled.size
	}
	return len(e.event.Payload)
}

const (
	// maxQueuedPayload bounds the payloads that wait for one handler, in bytes: all that
	// a cluster takes in within a quarter of an hour.
	maxQueuedPayload = 1 << 30
	// maxPayloadInMemory is how much of that is in memory. Several handlers that wait
	// for one event share its payload.
	maxPayloadInMemory = 16 << 20
)

func newQueue(most int) *queue {
	return &queue{most: most, room: maxQueuedPayload, ready: make(chan struct{}, 1), inHand: new(atomic.Int64)}
}

// pushEvent adds e, in place of the oldest events if there is no room. It reports
// whether an overflow has just begun, so that the log gets one line for each
// overflow and not one for each event.
func (q *queue) pushEvent(e Event) (overflowBegins bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	next := queued{event: e}
	if q.inMemory+len(e.Payload) > maxPayloadInMemory && q.spill != nil && len(e.Payload) > 0 {
		next.spilled = q.spill.spillPayload(e.Payload) // nil if the disk is full
		if next.spilled != nil {
			next.event.Payload = nil
		}
	}
	for len(q.events) > 0 && (len(q.events) >= q.most || q.payload+next.queuedSize() > q.room) {
		oldest := q.removeLocked()
		oldest.spilled.free()
		if q.lost != nil {
			q.lost(oldest.event)
		}
		overflowBegins = overflowBegins || !q.overflowing
		q.overflowing = true
		q.dropped++
		q.droppedAt = time.Now()
	}
	q.events = append(q.events, next)
	q.countLocked(next, 1)
	q.wakeWorker()
	return overflowBegins
}

// putBack makes an event that was taken the next one again.
func (q *queue) putBack(e Event) {
	q.mu.Lock()
	defer q.mu.Unlock()
	next := queued{event: e}
	q.events = append([]queued{next}, q.events...)
	q.countLocked(next, 1)
	q.wakeWorker()
}

// countLocked adds what waits to the sums, or takes it out.
func (q *queue) countLocked(e queued, sign int) {
	q.payload += sign * e.queuedSize()
	q.inMemory += sign * len(e.event.Payload)
}

// takeOver takes the events of another queue, behind which nobody pushes any more, and goes on with its count of
// those that were lost.
func (q *queue) takeOver(old *queue, push func(Event)) {
	for e, ok := old.takeOldest(); ok; e, ok = old.takeOldest() {
		push(e)
		old.finishEvent(e)
	}
	_, dropped, _ := old.counts()
	at := old.lastDropped()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.dropped += dropped
	if q.droppedAt.IsZero() {
		q.droppedAt = at
	}
}

// idleFor waits so long for an event, which it leaves where it is. It is false if one came,
// or ctx is done.
func (q *queue) idleFor(ctx context.Context, rest time.Duration) bool {
	over := time.NewTimer(rest)
	defer over.Stop()
	for {
		select {
		case <-q.ready:
			if waiting, _, _ := q.counts(); waiting > 0 {
				q.wakeWorker()
				return false
			}
		case <-ctx.Done():
			return false
		case <-over.C:
			return true
		}
	}
}

func (q *queue) wakeWorker() {
	select {
	case q.ready <- struct{}{}:
	default: // A token is there already.
	}
}

// pop waits for the oldest event, which is in hand until finishEvent. It returns false once ctx
// is done, even when events are waiting: they are not run any more.
func (q *queue) pop(ctx context.Context) (Event, bool) {
	for {
		if ctx.Err() != nil {
			return Event{}, false
		}
		if e, ok := q.takeOldest(); ok {
			return e, true
		}
		select {
		case <-q.ready:
		case <-ctx.Done():
		}
	}
}

// takeOldest takes the oldest event, which is in hand until finishEvent.
func (q *queue) takeOldest() (Event, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.events) > 0 {
		next := q.removeLocked()
		if len(q.events) == 0 {
			q.overflowing = false
		} else {
			q.wakeWorker() // Others may be waiting for the next one.
		}
		if next.spilled != nil {
			var err error
			next.event.Payload, err = next.spilled.readSpilled()
			if err != nil { // Nobody but the disk can have done that.
				q.dropped++
				q.droppedAt = time.Now()
				if q.lost != nil {
					q.lost(next.event)
				}
				continue
			}
		}
		q.inHand.Add(1)
		q.taken = append(q.taken, next.event.turn)
		return next.event, true
	}
	return Event{}, false
}

// finishEvent says that an event that was taken is dealt with.
func (q *queue) finishEvent(e Event) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inHand.Add(-1)
	if i := slices.Index(q.taken, e.turn); i >= 0 {
		q.taken = slices.Delete(q.taken, i, i+1)
	}
}

// earliest is the turn of the first event that waits or is in hand, queries aside; false:
// there is none.
func (q *queue) earliest() (turn uint64, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, taken := range q.taken {
		if taken > 0 && (!ok || taken < turn) {
			turn, ok = taken, true
		}
	}
	for i := 0; !ok && i < len(q.events); i++ { // what waits came later than what is in hand
		turn = q.events[i].event.turn
		ok = turn > 0
	}
	return turn, ok
}

// removeLocked takes the oldest event out.
func (q *queue) removeLocked() queued {
	e := q.events[0]
	q.events[0] = queued{} // Let go of the payload.
	q.events = q.events[1:]
	q.countLocked(e, -1)
	return e
}

// counts returns how many events wait, how many were lost so far, and whether
// the queue has not been empty since the last of them.
func (q *queue) counts() (waiting int, dropped uint64, overflowing bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.events), q.dropped, q.overflowing
}

// restoreDropped sets how many events an earlier run of the agent has dropped, and the time of the latest drop.
func (q *queue) restoreDropped(count uint64, at time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.dropped, q.droppedAt = count, at
}

// lastDropped is when an event was lost last; zero: none was.
func (q *queue) lastDropped() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.droppedAt
}
