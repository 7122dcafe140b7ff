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
	mu       sync.Mutex
	own      guard.Message          // the latest that our memberlist has sent about this node: that it is alive
	answered map[pki.Name]time.Time // when a member that suspects this node was last answered, within answerEvery

	// A suspicion of this node that its memberlist has read and has to contradict.
	suspected   time.Time // zero: there is none
	incarnation uint32
}

const (
	// answerEvery is how often one member is answered: it says each thing once a second.
	answerEvery = time.Second / 2

	// refuteWithin is how long memberlist may take to contradict. It sends within a gossip interval.
	refuteWithin = 3 * remindEvery / 2
)

// noteOwnState notes what our own memberlist says of this node.
func (r *refutation) noteOwnState(self pki.Name, messages []guard.Message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range messages {
		if m.Kind == guard.Alive && pki.Name(m.Node) == self && r.own.Incarnation < m.Incarnation {
			r.own = m.Clone()
		}
	}
}

// contradict answers a member that suspects this node as of an incarnation that is over. memberlist does not: it has
// contradicted before, and that member has missed it.
func (c *Checker) contradict(from *guard.Peer, messages []guard.Message) {
	for _, m := range messages {
		if m.Kind != guard.Suspect || pki.Name(m.Node) != c.config.Name {
			continue
		}
		answer, due := c.refutation.answerTo(from.Name, m, time.Now())
		if due {
			c.sendAside(from, answer)
		} else {
			c.wakeUp()
		}
	}
}

// answerTo returns the answer to a suspicion, if it is due: memberlist itself contradicts a suspicion that is new.
func (r *refutation) answerTo(from pki.Name, m guard.Message, now time.Time) (answer guard.Message, due bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.Incarnation >= r.own.Incarnation {
		if r.suspected.IsZero() {
			r.suspected, r.incarnation = now, 0
		}
		r.incarnation = max(r.incarnation, m.Incarnation)
		return guard.Message{}, false
	}
	maps.DeleteFunc(r.answered, func(_ pki.Name, at time.Time) bool { return now.Sub(at) >= answerEvery })
	if _, recent := r.answered[from]; recent {
		return guard.Message{}, false
	}
	if r.answered == nil {
		r.answered = make(map[pki.Name]time.Time)
	}
	r.answered[from] = now
	return r.own, true
}

// checkOverdue reports whether memberlist should have contradicted a suspicion by now, and sent that to anybody, and whether that
// is still open. Under load memberlist's queue drops one of two messages that are equally long, also one that it has sent
// to nobody; and it does not contradict the same suspicion again.
func (r *refutation) checkOverdue(now time.Time) (overdue, open bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.suspected.IsZero():
		return false, false
	case r.own.Incarnation > r.incarnation:
		r.suspected = time.Time{}
		return false, false
	case now.Sub(r.suspected) < refuteWithin:
		return false, true
	}
	r.suspected = time.Time{}
	return true, false
}
