package failurereport

import (
	"maps"
	"sync"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// refutation is how this node contradicts that it is suspect. The zero value is ready.
type refutation struct {
	mu           sync.Mutex
	aliveMessage guard.Message          // the latest that our memberlist has sent about this node: that it is alive
	lastAnswers  map[pki.Name]time.Time // when a member that suspects this node was last answered, within answerEvery

	// A suspicion of this node that its memberlist has read and has to contradict.
	suspectedAt time.Time // zero: there is none
	incarnation uint32
}

const (
	// answerInterval is how often one member is answered: it says each thing once a second.
	answerInterval = time.Second / 2

	// refuteTimeout is how long memberlist may take to contradict. It sends within a gossip interval.
	refuteTimeout = 3 * reminderInterval / 2
)

// recordOwnState notes what our own memberlist says of this node.
func (r *refutation) recordOwnState(self pki.Name, messages []guard.Message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range messages {
		if m.Kind == guard.Alive && pki.Name(m.Node) == self && r.aliveMessage.Incarnation < m.Incarnation {
			r.aliveMessage = m.Clone()
		}
	}
}

// answerSuspicions answers a member that suspects this node as of an incarnation that is over. memberlist does not: it has
// contradicted before, and that member has missed it.
func (c *Checker) answerSuspicions(from *guard.Peer, messages []guard.Message) {
	for _, m := range messages {
		if m.Kind != guard.Suspect || pki.Name(m.Node) != c.config.Name {
			continue
		}
		answer, due := c.refutation.answerTo(from.Name, m, time.Now())
		if due {
			c.sendMessage(from, answer)
		} else {
			c.wakeUp()
		}
	}
}

// answerTo returns the answer to a suspicion, if it is due: memberlist itself contradicts a suspicion that is new.
func (r *refutation) answerTo(from pki.Name, m guard.Message, now time.Time) (answer guard.Message, due bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.Incarnation >= r.aliveMessage.Incarnation {
		if r.suspectedAt.IsZero() {
			r.suspectedAt, r.incarnation = now, 0
		}
		r.incarnation = max(r.incarnation, m.Incarnation)
		return guard.Message{}, false
	}
	maps.DeleteFunc(r.lastAnswers, func(_ pki.Name, at time.Time) bool { return now.Sub(at) >= answerInterval })
	if _, recent := r.lastAnswers[from]; recent {
		return guard.Message{}, false
	}
	if r.lastAnswers == nil {
		r.lastAnswers = make(map[pki.Name]time.Time)
	}
	r.lastAnswers[from] = now
	return r.aliveMessage, true
}

// checkOverdue reports whether memberlist should have contradicted a suspicion by now, and sent that to anybody, and whether that
// is still open. Under load memberlist's queue drops one of two messages that are equally long, also one that it has sent
// to nobody; and it does not contradict the same suspicion again.
func (r *refutation) checkOverdue(now time.Time) (overdue, open bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.suspectedAt.IsZero():
		return false, false
	case r.aliveMessage.Incarnation > r.incarnation:
		r.suspectedAt = time.Time{}
		return false, false
	case now.Sub(r.suspectedAt) < refuteTimeout:
		return false, true
	}
	r.suspectedAt = time.Time{}
	return true, false
}
