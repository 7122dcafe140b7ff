package events

import (
	"cmp"
	"slices"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

const (
	// lateAge is the age above which a repaired event indicates an outage of this node. A younger event
	// indicates only packet loss.
	lateAge = 3 * time.Second

	// catchUpHold is how long delivery pauses after repair has brought an event from the time of an outage.
	catchUpHold = time.Second

	// lossHold is how long delivery pauses after a loss that left no gap in the sequence numbers. It is
	// enough for two requests for further lost events.
	lossHold = 2 * gapInterval

	// maxLateEventsDelay limits how long an event is held back, if further late events keep arriving.
	maxLateEventsDelay = 10 * time.Second

	// maxLateEvents is the maximum number of events that are sorted together.
	maxLateEvents = 8192
)

// lateBuffer collects the events that arrive while this node catches up, and sorts them by Lamport time. Repair
// delivers the events origin by origin, so a later deploy could otherwise run before an earlier deploy. Only eventLoop
// uses it.
type lateBuffer struct {
	events       []Event
	firstArrival time.Time // when the first of the events arrived
	heldUntil    time.Time // events are held back at least until this time
}

// holdIfBehind pauses the delivery of all events if a new event indicates that earlier events may still
// arrive. It then asks the sender for these events. Call it before you add the event to the store.
func (b *Bus) holdIfBehind(event Event, isRepair bool, sender pki.Name) {
	var hold time.Duration
	switch {
	case isRepair && (event.Issued.Before(b.startTime) || b.config.Now().Sub(event.Issued) > lateAge):
		hold = catchUpHold
	case isRepair && !b.store.hasLaterEvent(event.position),
		event.position.Sequence == 1 && b.store.hasOtherRun(event.position.Origin): // its predecessor may be late
		hold = lossHold
	default:
		return
	}
	now, l := time.Now(), &b.lateEvents
	if !now.Before(l.heldUntil) && sender != "" {
		peer, _ := b.config.Members.LivePeer(sender)
		b.sendSummaries(peer, wire.PacketSummary)
	}
	l.heldUntil = laterOf(l.heldUntil, now.Add(hold))
}

// orderLateEvents returns the events to deliver now. While the node catches up, it holds back all events.
func (b *Bus) orderLateEvents(events []Event) []Event {
	now, l := time.Now(), &b.lateEvents
	// After a start, a new event can arrive before the first member has sent the missed events.
	isStarting := b.needsCatchUp.Load() && now.Sub(b.openTime) < maxLateEventsDelay
	isHolding := isStarting || now.Before(l.heldUntil)
	if len(l.events) == 0 {
		if !isHolding {
			return events
		}
		l.firstArrival = now
	}
	l.events = append(l.events, events...)
	isComplete := !isHolding && !b.store.hasWaitingEvents(now)
	if !isComplete && len(l.events) < maxLateEvents && now.Sub(l.firstArrival) < maxLateEventsDelay {
		return nil
	}
	events, l.events = l.events, nil
	return sortByLamportTime(events)
}

// sortByLamportTime sorts events by Lamport time. The events of one origin keep the order of their sequence numbers,
// even if a client has signed a lower time than an earlier client.
func sortByLamportTime(events []Event) []Event {
	slices.SortStableFunc(events, func(a, b Event) int { return cmp.Compare(a.position.Sequence, b.position.Sequence) })
	highest := make(map[wire.Origin]uint64)
	for i := range events {
		e := &events[i]
		e.sortKey = max(e.LTime, highest[e.position.Origin])
		highest[e.position.Origin] = e.sortKey
	}
	slices.SortStableFunc(events, func(a, b Event) int { return cmp.Compare(a.sortKey, b.sortKey) })
	return events
}

// hasWaitingEvents reports whether an event waits for its payload or for an earlier event of its origin. It
// ignores a payload that is missing for PayloadOrderWait, because that event may stay until it expires.
func (s *store) hasWaitingEvents(now time.Time) bool {
	isAwaited := func(w waitingEvent) bool { return !w.event.needsPayload || now.Sub(w.queuedAt) < PayloadOrderWait }
	return s.hasOrigin(func(_ wire.Origin, o *originEvents) bool {
		return slices.ContainsFunc(o.waitingEvents, isAwaited)
	})
}

// hasOtherRun reports whether the store knows another run of the same node.
func (s *store) hasOtherRun(run wire.Origin) bool {
	return s.hasOrigin(func(other wire.Origin, _ *originEvents) bool { return other.Node == run.Node && other != run })
}

func (s *store) hasOrigin(matches func(wire.Origin, *originEvents) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for origin, o := range s.origins {
		if matches(origin, o) {
			return true
		}
	}
	return false
}

// hasLaterEvent reports whether an event with a higher sequence number has arrived from the same origin.
func (s *store) hasLaterEvent(m wire.OriginSequence) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.origins[m.Origin]
	return o != nil && (m.Sequence < o.nextSequence || o.laterSequences.findSpan(m.Sequence) < len(o.laterSequences))
}
