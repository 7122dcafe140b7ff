package members

import (
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/internal/limit/slots"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// refutation tracks how this node refutes suspicions about itself.
type refutation struct {
	mu           sync.Mutex
	aliveMessage guard.Message // latest alive message that the local memberlist has sent about this node
	answerRate   *slots.RateLimit[pki.Name]

	// suspectedAt and incarnation describe a suspicion of this node that memberlist has yet to refute.
	suspectedAt time.Time // zero: no open suspicion
	incarnation uint32
}

const (
	// suspicionAnswerInterval is the minimum time between two answers to one member. Members repeat a
	// suspicion once a second.
	suspicionAnswerInterval = time.Second / 2

	// refuteTimeout is how long memberlist may take to send a refutation. It normally needs one gossip interval.
	refuteTimeout = 3 * reminderInterval / 2
)

// storeOwnAliveMessage stores the newest alive message about this node from the messages that memberlist sends.
func (r *refutation) storeOwnAliveMessage(self pki.Name, messages []guard.Message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range messages {
		if m.Kind == guard.Alive && pki.Name(m.Node) == self && r.aliveMessage.Incarnation < m.Incarnation {
			r.aliveMessage = m.Clone()
		}
	}
}

// answerSuspicions sends the latest alive message to a member that suspects an old incarnation of this node.
// memberlist ignores such a suspicion, although the member has missed the earlier refutation.
func (c *Checker) answerSuspicions(from *guard.Peer, messages []guard.Message) {
	for _, m := range messages {
		if m.Kind != guard.Suspect || pki.Name(m.Node) != c.config.Name {
			continue
		}
		answer, due := c.refutation.answerSuspicion(from.Name, m, time.Now())
		if due {
			c.sendMessage(from, answer)
		} else {
			pace.WakeLoop(c.wake)
		}
	}
}

// answerSuspicion handles a suspicion of this node. If the suspicion is outdated, it returns the alive
// message to send, at a limited rate. Otherwise memberlist sends the refutation, and answerSuspicion starts
// the timeout of checkRefutation.
func (r *refutation) answerSuspicion(from pki.Name, m guard.Message, now time.Time) (answer guard.Message, due bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.Incarnation >= r.aliveMessage.Incarnation {
		if r.suspectedAt.IsZero() {
			r.suspectedAt, r.incarnation = now, 0
		}
		r.incarnation = max(r.incarnation, m.Incarnation)
		return guard.Message{}, false
	}
	return r.aliveMessage, r.answerRate.Allow(from, now)
}

// checkRefutation reports whether memberlist has sent no refutation within refuteTimeout (overdue), or still has
// time for it (open).
//
// memberlist's queue sends newer messages first, so a burst can delay a refutation for seconds. memberlist does not
// refute the same suspicion again.
func (r *refutation) checkRefutation(now time.Time) (overdue, open bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.suspectedAt.IsZero(), r.aliveMessage.Incarnation > r.incarnation:
		r.suspectedAt = time.Time{}
		return false, false
	case now.Sub(r.suspectedAt) < refuteTimeout:
		return false, true
	}
	r.suspectedAt = time.Time{}
	return true, false
}
