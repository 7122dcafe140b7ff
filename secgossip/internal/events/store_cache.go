package events

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// This file caches events for repair, and limits the memory of the store.

// storeLocked caches an event, at most once for each origin node. Threat C06: a member's copy must not replace the
// copy of the true origin, because that member can show other hosts another event with the same number.
func (s *store) storeLocked(o *originEvents, m wire.OriginEvent, key persist.Key, raw []byte, expires time.Time) {
	if o.bySequence[m.Sequence] != nil || slices.Contains(s.keys[key], m.Node) {
		return
	}
	h := &storedEvent{
		origin: m.Origin, sequence: m.Sequence, key: key, raw: bytes.Clone(raw),
		expiresAt: expires, storedAt: s.lastEventAt.UnixMilli(),
	}
	o.lastActive = laterOf(o.lastActive, expires)
	h.ageElement = s.byAge.PushBack(h)
	o.bySequence[m.Sequence] = h
	s.keys[key] = append(s.keys[key], m.Node)
	s.bytes += len(h.raw)
	own := s.shares[m.Origin.Node]
	if own == nil {
		own = new(nodeShare)
		s.shares[m.Origin.Node] = own
	}
	h.shareElement = own.byAge.PushBack(h)
	own.bytes += len(h.raw)
	for s.byAge.Len() > s.maxCount || s.bytes > maxStoredBytes {
		s.removeEventLocked(s.shareToEvictLocked(own).byAge.Front().Value.(*storedEvent))
	}
}

// shareToEvictLocked chooses the node whose oldest event is evicted from a full store, and returns its stored
// events. It returns own if that exceeds an equal part of the store, which is the fast case in a flood. Otherwise
// it chooses the node that uses the most space.
//
// Threat C10: a flooding member displaces only its own events.
func (s *store) shareToEvictLocked(own *nodeShare) *nodeShare {
	if own.weight() > maxStoredBytes/len(s.shares) {
		return own
	}
	for _, other := range s.shares {
		if other.weight() > own.weight() {
			own = other
		}
	}
	return own
}

func (s *store) removeEventLocked(h *storedEvent) {
	s.byAge.Remove(h.ageElement)
	s.bytes -= len(h.raw)
	own := s.shares[h.origin.Node]
	own.byAge.Remove(h.shareElement)
	own.bytes -= len(h.raw)
	if own.byAge.Len() == 0 {
		delete(s.shares, h.origin.Node)
	}
	s.keys[h.key] = slices.DeleteFunc(s.keys[h.key], func(node [8]byte) bool { return node == h.origin.Node })
	if len(s.keys[h.key]) == 0 {
		delete(s.keys, h.key)
	}
	if o := s.origins[h.origin]; o != nil {
		delete(o.bySequence, h.sequence)
	}
}

// dropOriginLocked forgets an origin, which is one run of a node. Its waiting events become ready, because the store no
// longer tracks their gaps.
func (s *store) dropOriginLocked(origin wire.Origin) {
	o := s.origins[origin]
	for _, h := range o.bySequence {
		s.removeEventLocked(h)
	}
	for _, w := range o.waitingEvents {
		if !w.event.needsPayload { // otherwise completePayload returns the event
			s.displacedEvents, s.hasPendingWork = append(s.displacedEvents, w.event), true
			s.counts.unorderedEvents.Add(1)
		}
	}
	s.forgetOriginLocked(origin)
}

func (s *store) forgetOriginLocked(origin wire.Origin) {
	s.lastForgotten = laterOf(s.lastForgotten, s.origins[origin].lastActive)
	delete(s.origins, origin)
}

// forgottenUntil returns the latest arrival or expiry time of the events whose origin the store has removed.
func (s *store) forgottenUntil() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastForgotten
}

// expire drops expired events. It forgets stopped origins, and marks running origins as idle, after
// OriginLifetime without events. It scans the whole store.
func (s *store) expire(runs func(wire.Origin) bool, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := s.byAge.Front(); e != nil; {
		h := e.Value.(*storedEvent)
		e = e.Next()
		if !now.Before(h.expiresAt) {
			s.removeEventLocked(h)
		}
	}
	for origin, o := range s.origins {
		maps.DeleteFunc(o.unsavedExpiries, func(_ uint32, expires time.Time) bool { return !now.Before(expires) })
		if len(o.bySequence) > 0 || len(o.waitingEvents) > 0 || now.Sub(o.lastActive) <= OriginLifetime {
			continue
		}
		if !runs(origin) {
			s.forgetOriginLocked(origin)
		} else if !o.isIdle && len(o.laterSequences) == 0 { // keep the sequence number for the next event
			o.isIdle = true
		}
	}
}

// shrink reallocates the maps and slices of the store, because they do not release memory by themselves.
func (s *store) shrink() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys = maps.Collect(maps.All(s.keys))
	for _, o := range s.origins {
		if !o.isIdle {
			o.bySequence, o.laterSequences = maps.Collect(maps.All(o.bySequence)), slices.Clone(o.laterSequences)
			o.waitingEvents = slices.Clone(o.waitingEvents)
			o.unsavedExpiries = maps.Collect(maps.All(o.unsavedExpiries))
		}
	}
}
