package events

import (
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

// This file protects the payload of a verified event until the event is in the backlog. A full disk or a slow observer
// can delay an event for longer than MinPayloadEvictionAge. Reserved payloads count toward the limits. At a limit,
// further downloads wait, and clients of this node get ErrBusy.

// reserveForEvent keeps the payload of an event until endReservation is called or the event expires. It returns false
// if the payload is not stored.
func (p *payloads) reserveForEvent(event Event) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := p.findPayloadLocked(event.Digest, event.Size)
	if h == nil {
		return false
	}
	if h.reservations == nil {
		h.reservations = make(map[persist.Key]time.Time)
	}
	h.reservations[event.Key()] = event.Expires
	return true
}

// endReservation removes the reservation of an event, if it has any.
func (p *payloads) endReservation(event Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if h := p.byDigest[event.Digest]; h != nil {
		delete(h.reservations, event.Key())
	}
}

// isReserved reports whether an unexpired event has reserved the payload.
func (p *storedPayload) isReserved(now time.Time) bool {
	for _, expiresAt := range p.reservations {
		if now.Before(expiresAt) {
			return true
		}
	}
	return false
}
