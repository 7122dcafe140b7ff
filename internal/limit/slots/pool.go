package slots

import (
	"net"
	"net/netip"
	"slices"
	"sync"
)

// Limits holds the numbers of slots of a Pool.
type Limits struct {
	Total          int // slots for all sources together
	PerSource      int // slots for one source
	PerKnownSource int // slots for one known source; 0 means PerSource
	ReservedCount  int // part of Total that only known sources may use
}

// Pool manages the slots for the unauthenticated connections of one listener.
//
// If no slot is free, the pool closes an old connection instead of refusing the new one. It refuses only an unknown
// source while known sources occupy all slots. It evicts the oldest connection in the older half that has sent no valid
// first message, or else the oldest connection. An honest peer authenticates within a few round trips, so an attacker
// cannot lock it out just by holding slots.
//
// The attacker would have to replace half of the slots within one round trip, before the honest peer sends
// its first bytes. Alternatively, it would have to replace all slots with valid first messages during the
// handshake. That also holds if the attacker shares the honest peer's address.
type Pool struct {
	limits     Limits
	isKnown    func(source netip.Prefix) bool
	handshakes handshakeSemaphore

	mu    sync.Mutex
	conns []*Conn // connections in order of arrival, at most limits.Total
}

// New returns a pool with the given limits. known reports whether a source may use the reserved slots. It
// must be cheap, because it is called for every connection of an unauthenticated peer.
func New(limits Limits, known func(source netip.Prefix) bool) *Pool {
	return &Pool{limits: limits, isKnown: known, handshakes: newHandshakeSemaphore()}
}

// InUse returns the number of occupied slots.
func (p *Pool) InUse() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.conns)
}

// allocate assigns a slot to raw. It returns the new Conn and the evicted connection, if any, which the
// caller must close. Both are nil if the source is unknown and known sources occupy all slots.
func (p *Pool) allocate(raw net.Conn) (taken, victim *Conn) {
	source := sourceOfNetAddr(raw.RemoteAddr())
	c := &Conn{
		Conn: raw, pool: p, source: source, isKnown: p.isKnown(source),
		evictCh: make(chan struct{}), releaseCh: make(chan struct{}), closeCh: make(chan struct{}),
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// A linear scan is fine. 256 entries take less than a microsecond, much less than accepting the connection.
	same, unknown := 0, 0
	for _, h := range p.conns {
		if h.source == source {
			same++
		}
		if !h.isKnown {
			unknown++
		}
	}
	full := len(p.conns) >= p.limits.Total
	share := p.limits.PerSource
	if c.isKnown && p.limits.PerKnownSource > 0 {
		share = p.limits.PerKnownSource
	}
	isUnknown := func(h *Conn) bool { return !h.isKnown }
	switch {
	case same >= share:
		victim = p.pickVictimLocked(func(h *Conn) bool { return h.source == source })
	case c.isKnown && full:
		victim = p.pickVictimLocked(isUnknown)
		if victim == nil {
			victim = p.pickVictimLocked(func(*Conn) bool { return true })
		}
	case !c.isKnown && (full || unknown >= p.limits.Total-p.limits.ReservedCount):
		victim = p.pickVictimLocked(isUnknown)
		if victim == nil {
			return nil, nil
		}
	}
	if victim != nil {
		p.removeLocked(victim)
		close(victim.evictCh)
	}
	p.conns = append(p.conns, c)
	return c, victim
}

// pickVictimLocked returns the matching connection to evict, or nil if none matches. It picks the oldest connection in
// the older half that has sent no valid first message, or else the oldest connection. The younger half is spared,
// because a new connection has had no time to send that message.
func (p *Pool) pickVictimLocked(match func(*Conn) bool) *Conn {
	var all []*Conn
	for _, h := range p.conns {
		if match(h) {
			all = append(all, h)
		}
	}
	for _, h := range all[:len(all)/2] {
		if !h.hasSentHello {
			return h
		}
	}
	if len(all) > 0 {
		return all[0]
	}
	return nil
}

// removeLocked frees the slot of c, and reports whether c had a slot.
func (p *Pool) removeLocked(c *Conn) bool {
	i := slices.Index(p.conns, c)
	if i < 0 {
		return false
	}
	p.conns = slices.Delete(p.conns, i, i+1)
	return true
}
