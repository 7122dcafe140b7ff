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
	// A ping needs three round trips in addition to the TLS handshake, so the handshake gets half of the time.
	isMemberSlow, isHostSlow := t.handshakes.findSlow(name, timeLeft/2)
	isStillLate := p.hasMissedProbe.Swap(true)
	isTooSlow := isHostSlow || isMemberSlow && isStillLate
	// If UDP is not known to work, only a ping can prevent a suspicion.
	return !isTooSlow || !p.path.isWorking()
}

// ReportAck records that a member has answered a probe in time.
func (t *Transport) ReportAck(name pki.Name) {
	if p := t.sessions.get(name); p != nil {
		p.hasMissedProbe.Store(false)
	}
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

// findSlow reports whether the handshake with a member has exceeded limit. If both handshakes have, this host is
// probably slow itself.
func (h *handshakeTimes) findSlow(member pki.Name, limit time.Duration) (isMemberSlow, isHostSlow bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	isLastSlow, isPreviousSlow := h.last.duration > limit, h.previous.duration > limit
	isMemberSlow = isLastSlow && member == h.last.member || isPreviousSlow && member == h.previous.member
	return isMemberSlow, isLastSlow && isPreviousSlow
}
