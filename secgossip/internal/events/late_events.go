package events

import (
	"cmp"
	"slices"
	"time"
)

const (
	// lateAge is the age from which a repaired event indicates that this node is catching up. A younger event
	// indicates only a lost packet.
	lateAge = 3 * time.Second

	// Late events are delivered after lateEventsQuietPeriod without a new event, and at most maxLateEventsDelay after the first.
	lateEventsQuietPeriod = time.Second
	maxLateEventsDelay    = 10 * time.Second

	// maxLateEvents is the maximum number of events that are sorted together.
	maxLateEvents = 8192
)

// lateBuffer collects the events that arrive while this node catches up, and sorts them by Lamport time. Repair
// delivers the events origin by origin, so a later deploy could otherwise run before an earlier deploy. Only eventLoop
// uses it.
type lateBuffer struct {
	events                    []Event
	firstArrival, lastArrival time.Time // when the first and the latest event arrived
}

// isLate reports whether an event that repair has delivered was missed while this node was off or cut off.
func (b *Bus) isLate(event Event) bool {
	return event.Issued.Before(b.startTime) || b.config.Now().Sub(event.Issued) > lateAge
}

// orderLateEvents returns the events to deliver now. While the node catches up, it holds back all events.
func (b *Bus) orderLateEvents(events []Event) []Event {
	now, l := time.Now(), &b.lateEvents
	// After a start, a new event can arrive before the first member has sent the missed events.
	isStarting := b.needsCatchUp.Load() && now.Sub(b.openTime) < maxLateEventsDelay
	hasLate := slices.ContainsFunc(events, func(e Event) bool { return e.isLate })
	if len(l.events) == 0 {
		if len(events) == 0 || !isStarting && !hasLate {
			return events
		}
		l.firstArrival, l.lastArrival = now, time.Time{}
	}
	l.events = append(l.events, events...)
	if hasLate {
		l.lastArrival = now
	}
	isComplete := !isStarting && now.Sub(l.lastArrival) >= lateEventsQuietPeriod && !b.store.hasWaitingEvents()
	if !isComplete && len(l.events) < maxLateEvents && now.Sub(l.firstArrival) < maxLateEventsDelay {
		return nil
	}
	events, l.events = l.events, nil
	return sortByLamportTime(events)
}

// sortByLamportTime sorts events by Lamport time. The events of one origin keep their order, even if a client has
// signed a lower time than an earlier client.
func sortByLamportTime(events []Event) []Event {
	highest := make(map[string]uint64)
	for i := range events {
		e := &events[i]
		e.sortKey = max(e.LTime, highest[e.Origin])
		highest[e.Origin] = e.sortKey
	}
	slices.SortStableFunc(events, func(a, b Event) int { return cmp.Compare(a.sortKey, b.sortKey) })
	return events
}

// hasWaitingEvents reports whether an event waits for its payload or for an earlier event of its origin.
func (s *store) hasWaitingEvents() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range s.origins {
		if len(o.waitingEvents) > 0 {
			return true
		}
	}
	return false
}
