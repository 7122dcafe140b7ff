package failurereport

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// suspects are the members that our own memberlist suspects, and those that somebody says are alive and cannot prove it.
// This node itself sends each of them the suspicion, a few times, until the member has said that it is alive: gossip may
// not reach it, or its answer may not reach us. The zero value is ready.
//
// Threat C02: a member that says of others that they are dead has them suspected everywhere. They contradict long before
// anybody gives them up.
type suspects struct {
	mu  sync.Mutex
	all map[pki.Name]*suspicion // of nodes in the roster, for forgetAfter
}

type suspicion struct {
	guard.Message
	reminders int // how often the member was sent it
	ours      bool
	since     time.Time
}

const (
	// maxReminders is how often a member is sent the suspicion, once a second. memberlist waits for 4 seconds at least
	// before it gives a member up. Where our own memberlist has found no answer, the member is reminded until it is given
	// up: it may be cut off for longer than that, and back in time. These are few, since each member is probed by one other
	// a second.
	maxReminders = 4
	remindEvery  = time.Second

	// forgetAfter is when a suspicion that was not contradicted counts as new again.
	forgetAfter = time.Minute

	// toldAtOnce is how many members are told at once that another one is suspect, or has contradicted.
	toldAtOnce = 3
)

// noteStates notes who is suspect or alive, by what our own memberlist sends and by what it is sent. It may not believe
// what it is sent, and does not always pass on what it believes: under load its queue drops one of two messages that are
// equally long.
func (c *Checker) noteStates(messages []guard.Message, own bool) {
	for _, m := range messages {
		name, ours := pki.Name(m.Node), m.From == string(c.config.Name)
		if name == c.config.Name || !c.suspects.noteState(name, m, ours) {
			continue
		}
		// Where a hundred agents share one busy host, each is suspect now and then. If all of them passed on all of
		// that at once, the host would be busy with nothing else. memberlist passes it on in any case.
		if !ours && c.config.Transport.Starved(time.Now()) {
			continue
		}
		c.tellSomeMembers(m)
		if m.Kind == guard.Suspect {
			c.remind(name)
			c.wakeUp()
			m = m.Clone()
			c.config.Transport.Background(func(ctx context.Context) { c.checkEnded(ctx, m) })
		}
	}
	if !own {
		messages = slices.DeleteFunc(messages, func(m guard.Message) bool { return m.Kind == guard.Suspect })
	}
	c.config.Members.RecordClaims(messages)
}

// noteState reports whether a member came to be suspect as of a later incarnation than before, or has contradicted that.
// ours says that our own memberlist suspects it.
func (s *suspects) noteState(name pki.Name, m guard.Message, ours bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.all[name]
	if before != nil && m.Incarnation <= before.Incarnation {
		if ours && m.Incarnation == before.Incarnation {
			before.ours = m.Kind == guard.Suspect // and not Dead
		}
		return false
	}
	switch m.Kind {
	case guard.Alive:
		delete(s.all, name)
		return before != nil
	case guard.Suspect:
		if s.all == nil {
			s.all = make(map[pki.Name]*suspicion)
		}
		s.all[name] = &suspicion{Message: m.Clone(), ours: ours, since: time.Now()}
		return true
	}
	return false
}

// isUncontradicted reports whether a member has not contradicted a suspicion.
func (s *suspects) isUncontradicted(m guard.Message) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.all[pki.Name(m.Node)]
	return one != nil && one.Incarnation == m.Incarnation
}

// nextReminder returns the suspicion to send to a member now. A member that was sent it often enough is still known, so
// that the suspicion is no news when it comes again late.
func (s *suspects) nextReminder(name pki.Name) (guard.Message, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.all[name]
	if one == nil || one.reminders >= maxReminders && !one.ours {
		return guard.Message{}, false
	}
	one.reminders++
	return one.Message, true
}

// listSuspects drops old suspicions, and returns whose are left.
func (s *suspects) listSuspects() []pki.Name {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.all, func(_ pki.Name, one *suspicion) bool { return time.Since(one.since) >= forgetAfter })
	return slices.Collect(maps.Keys(s.all))
}

// Run reminds suspects, and has memberlist repeat that this node is alive, until ctx ends. It sleeps while nobody is
// suspected.
func (c *Checker) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
		for pending := true; pending && retry.Sleep(ctx, remindEvery); {
			overdue, open := c.refutation.checkOverdue(time.Now())
			if overdue {
				c.config.Self.Repeat()
			}
			all := c.suspects.listSuspects()
			for _, name := range all {
				c.remind(name)
			}
			pending = open || len(all) > 0
		}
	}
}

// wakeUp has Run begin, if it sleeps.
func (c *Checker) wakeUp() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *Checker) remind(name pki.Name) {
	if p := c.config.Roster.Get(name); p != nil {
		if m, ok := c.suspects.nextReminder(name); ok {
			c.sendAside(p, m)
		}
	}
}

// askToRefute has a member say itself that it is alive, because whoever says so has no proof of it.
func (c *Checker) askToRefute(p *guard.Peer) {
	if c.suspects.noteState(p.Name, guard.Question(p.Name, c.config.Name), false) {
		c.remind(p.Name)
		c.wakeUp()
	}
}

// tellSomeMembers sends some members now what memberlist sends them at its next rounds: a suspect must hear of the
// suspicion, and be heard, before the others look whether its agent runs; see checkEnded.
func (c *Checker) tellSomeMembers(m guard.Message) {
	all, told := c.config.Roster.Valid(), 0
	for _, i := range rand.Perm(len(all)) {
		if p := all[i]; p.Name != c.config.Name && string(p.Name) != m.Node && told < toldAtOnce {
			c.sendAside(p, m)
			told++
		}
	}
}

// sendAside sends a message of memberlist to one member, with the evidence for it. A lost one is sent again.
func (c *Checker) sendAside(to *guard.Peer, m guard.Message) {
	about := []guard.Message{m}
	c.config.Transport.SendAside(to, guard.Packet(about), c.config.Filter.Send(to, about, time.Now()))
}

// A host refuses connections to a port where nothing listens. So a crashed agent is told from one that is slow or far
// away, and is given up sooner.
//
// Threat C02: an attacker on the way can refuse connections in the name of the host. So that counts only for a member that
// is suspect, and that has had the time to contradict, because no other member passes on that it is alive.

// checkEnded has memberlist give up a suspect whose host refuses connections twice.
func (c *Checker) checkEnded(ctx context.Context, suspicion guard.Message) {
	self, suspect := c.config.Roster.Get(c.config.Name), c.config.Roster.Get(pki.Name(suspicion.Node))
	if self == nil || suspect == nil {
		return
	}
	for _, wait := range []time.Duration{c.config.ProbeInterval / 2, c.config.ProbeInterval / 4} {
		if !retry.Sleep(ctx, wait) || !c.suspects.isUncontradicted(suspicion) || !c.refusesConnections(ctx, suspect) {
			return
		}
	}
	c.config.Transport.Deliver(self, []guard.Message{guard.Death(suspicion, c.config.Name)})
}

func (c *Checker) refusesConnections(ctx context.Context, suspect *guard.Peer) bool {
	ctx, cancel := context.WithTimeout(ctx, c.config.ProbeInterval)
	defer cancel()
	return c.config.Transport.RefusesConnections(ctx, suspect)
}
