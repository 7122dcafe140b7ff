package slots

import (
	"net"
	"net/netip"
	"slices"
	"sync"
)

// Limits says how many places a listener has.
type Limits struct {
	Total          int // in all
	PerSource      int // for one source
	PerKnownSource int // for one known source; 0: Each
	Reserved       int // of All, for known sources only
}

// Pool are the places of one listener.
type Pool struct {
	limits     Limits
	isKnown    func(source netip.Prefix) bool
	handshakes handshakeSemaphore

	mu    sync.Mutex
	conns []*Conn // in the order in which they came, limits.All at most
}

// New returns the places of a listener. known is asked once for each connection
// and must answer without looking far: strangers ask as often as they like.
func New(limits Limits, known func(source netip.Prefix) bool) *Pool {
	return &Pool{limits: limits, isKnown: known, handshakes: newHandshakeSemaphore()}
}

// InUse is how many places are taken.
func (p *Pool) InUse() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.conns)
}

// allocate finds a place for a connection. If somebody must make room for it, that is
// who; nil for both means that there is no place, because known sources have all.
func (p *Pool) allocate(raw net.Conn) (taken, yields *Conn) {
	source := sourceOf(raw.RemoteAddr())
	c := &Conn{
		Conn: raw, pool: p, source: source, isKnown: p.isKnown(source),
		evicted: make(chan struct{}), released: make(chan struct{}), closed: make(chan struct{}),
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// At most limits.All to look at: 256 take less than a microsecond, far from
	// what the kernel has done for the connection.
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
		yields = p.pickVictimLocked(func(h *Conn) bool { return h.source == source })
	case c.isKnown && full:
		if yields = p.pickVictimLocked(isUnknown); yields == nil {
			yields = p.pickVictimLocked(func(*Conn) bool { return true })
		}
	case !c.isKnown && (full || unknown >= p.limits.Total-p.limits.Reserved):
		if yields = p.pickVictimLocked(isUnknown); yields == nil {
			return nil, nil
		}
	}
	if yields != nil {
		p.removeLocked(yields)
		close(yields.evicted)
	}
	p.conns = append(p.conns, c)
	return c, yields
}

// pickVictimLocked is who makes room among those that match, nil if none does: in
// their older half the oldest that is silent, or else the oldest. The younger half
// is spared because everybody is silent at first.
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

// removeLocked reports whether c held a place until now.
func (p *Pool) removeLocked(c *Conn) bool {
	i := slices.Index(p.conns, c)
	if i < 0 {
		return false
	}
	p.conns = slices.Delete(p.conns, i, i+1)
	return true
}
