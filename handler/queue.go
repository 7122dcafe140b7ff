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
	maxEvents  int           // events
	maxBytes   int           // bytes of payloads: maxQueuedPayload; a test has less
	spill      *spill        // for payloads that are too many for memory; nil: they stay there
	onDrop     func(Event)   // is told of what had to go; nil: nobody is
	inProgress *atomic.Int64 // counts the events that were taken, until finishEvent

	mu             sync.Mutex
	events         []queuedEvent // those that wait, oldest first
	takenSequences []uint64      // turns of those in hand
	payloadBytes   int           // bytes of their payloads
	memoryBytes    int           // bytes of those that are in memory
	dropped        uint64
	droppedAt      time.Time // when the last of these was dropped
	isOverflowing  bool
	ready          chan struct{} // holds a token when the queue may not be empty
}

// queuedEvent is an event that waits.
type queuedEvent struct {
	event  Event
	onDisk *diskPayload // its payload, if that is not in the event
}

func (e queuedEvent) queuedSize() int {
	if e.onDisk != nil {
		return e.onDisk.size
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
	return &queue{maxEvents: most, maxBytes: maxQueuedPayload, ready: make(chan struct{}, 1), inProgress: new(atomic.Int64)}
}

// pushEvent adds e, in place of the oldest events if there is no room. It reports
// whether an overflow has just begun, so that the log gets one line for each
// overflow and not one for each event.
func (q *queue) pushEvent(e Event) (overflowBegins bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	next := queuedEvent{event: e}
	if q.memoryBytes+len(e.Payload) > maxPayloadInMemory && q.spill != nil && len(e.Payload) > 0 {
		next.onDisk = q.spill.spillPayload(e.Payload) // nil if the disk is full
		if next.onDisk != nil {
			next.event.Payload = nil
		}
	}
	for len(q.events) > 0 && (len(q.events) >= q.maxEvents || q.payloadBytes+next.queuedSize() > q.maxBytes) {
		oldest := q.removeLocked()
		oldest.onDisk.free()
		if q.onDrop != nil {
			q.onDrop(oldest.event)
		}
		overflowBegins = overflowBegins || !q.isOverflowing
		q.isOverflowing = true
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
	next := queuedEvent{event: e}
	q.events = append([]queuedEvent{next}, q.events...)
	q.countLocked(next, 1)
	q.wakeWorker()
}

// countLocked adds what waits to the sums, or takes it out.
func (q *queue) countLocked(e queuedEvent, sign int) {
	q.payloadBytes += sign * e.queuedSize()
	q.memoryBytes += sign * len(e.event.Payload)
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
			q.isOverflowing = false
		} else {
			q.wakeWorker() // Others may be waiting for the next one.
		}
		if next.onDisk != nil {
			var err error
			next.event.Payload, err = next.onDisk.readSpilled()
			if err != nil { // Nobody but the disk can have done that.
				q.dropped++
				q.droppedAt = time.Now()
				if q.onDrop != nil {
					q.onDrop(next.event)
				}
				continue
			}
		}
		q.inProgress.Add(1)
		q.takenSequences = append(q.takenSequences, next.event.sequence)
		return next.event, true
	}
	return Event{}, false
}

// finishEvent says that an event that was taken is dealt with.
func (q *queue) finishEvent(e Event) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inProgress.Add(-1)
	if i := slices.Index(q.takenSequences, e.sequence); i >= 0 {
		q.takenSequences = slices.Delete(q.takenSequences, i, i+1)
	}
}

// earliestSequence is the turn of the first event that waits or is in hand, queries aside; false:
// there is none.
func (q *queue) earliestSequence() (turn uint64, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, taken := range q.takenSequences {
		if taken > 0 && (!ok || taken < turn) {
			turn, ok = taken, true
		}
	}
	for i := 0; !ok && i < len(q.events); i++ { // what waits came later than what is in hand
		turn = q.events[i].event.sequence
		ok = turn > 0
	}
	return turn, ok
}

// removeLocked takes the oldest event out.
func (q *queue) removeLocked() queuedEvent {
	e := q.events[0]
	q.events[0] = queuedEvent{} // Let go of the payload.
	q.events = q.events[1:]
	q.countLocked(e, -1)
	return e
}

// counts returns how many events wait, how many were lost so far, and whether
// the queue has not been empty since the last of them.
func (q *queue) counts() (waiting int, dropped uint64, overflowing bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.events), q.dropped, q.isOverflowing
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
