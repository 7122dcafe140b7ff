package transport

import (
	"sync"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// ReportLostProbe requests an immediate check of the UDP path to a member whose probe got no ack in time. It reports
// whether a TCP ping can probably finish within timeLeft. A ping that cannot finish only loads slow hosts, which then
// miss further probes.
func (t *Transport) ReportLostProbe(name pki.Name, timeLeft time.Duration) (canPing bool) {
	p := t.sessions.get(name)
	if p == nil {
		return true
	}
	p.path.requestCheck()
	// If UDP is not known to work, only a ping can prevent a suspicion. A ping needs three round trips in addition to
	// the TLS handshake, so the handshake gets half of the time.
	return !p.path.isWorking() || !t.handshakes.isSlow(name, timeLeft/2)
}

// handshakeTimes holds the duration of the last TLS handshake with each of the two members that were dialled last. The
// periodic push/pull keeps it current. An outage does not change it, because no connection opens then.
type handshakeTimes struct {
	mu             sync.Mutex
	last, previous handshakeTime
}

type handshakeTime struct {
	member   pki.Name
	duration time.Duration
}

// record stores the duration of a handshake that has succeeded or failed.
func (h *handshakeTimes) record(member pki.Name, duration time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if member != h.last.member {
		h.previous = h.last
	}
	h.last = handshakeTime{member, duration}
}

// isSlow reports whether a handshake with a member will probably exceed limit. If the handshakes with two other members
// did, this host is probably slow itself.
func (h *handshakeTimes) isSlow(member pki.Name, limit time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch member {
	case h.last.member:
		return h.last.duration > limit
	case h.previous.member:
		return h.previous.duration > limit
	}
	return min(h.last.duration, h.previous.duration) > limit
}
