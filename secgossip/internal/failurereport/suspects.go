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
	mu     sync.Mutex
	byName map[pki.Name]*suspicion // of nodes in the roster, for forgetAfter
}

type suspicion struct {
	guard.Message
	reminders int // how often the member was sent it
	isLocal   bool
	since     time.Time
}

const (
	// maxReminders is how often a member is sent the suspicion, once a second. memberlist waits for 4 seconds at least
	// before it gives a member up. Where our own memberlist has found no answer, the member is reminded until it is given
	// up: it may be cut off for longer than that, and back in time. These are few, since each member is probed by one other
	// a second.
	maxReminders     = 4
	reminderInterval = time.Second

	// suspicionLifetime is when a suspicion that was not contradicted counts as new again.
	suspicionLifetime = time.Minute

	// notifyCount is how many members are told at once that another one is suspect, or has contradicted.
	notifyCount = 3
)

// recordStates notes who is suspect or alive, by what our own memberlist sends and by what it is sent. It may not believe
// what it is sent, and does not always pass on what it believes: under load its queue drops one of two messages that are
// equally long.
func (c *Checker) recordStates(messages []guard.Message, own bool) {
	for _, m := range messages {
		name, isLocal := pki.Name(m.Node), m.From == string(c.config.Name)
		if name == c.config.Name || !c.suspects.recordState(name, m, isLocal) {
			continue
		}
		// Where a hundred agents share one busy host, each is suspect now and then. If all of them passed on all of
		// that at once, the host would be busy with nothing else. memberlist passes it on in any case.
		if !isLocal && c.config.Transport.IsStarved(time.Now()) {
			continue
		}
		c.notifySomeMembers(m)
		if m.Kind == guard.Suspect {
			c.sendReminder(name)
			c.wakeUp()
			m = m.Clone()
			c.config.Transport.RunInBackground(func(ctx context.Context) { c.checkCrashed(ctx, m) })
		}
	}
	if !own {
		messages = slices.DeleteFunc(messages, func(m guard.Message) bool { return m.Kind == guard.Suspect })
	}
	c.config.Members.RecordClaims(messages)
}

// recordState reports whether a member came to be suspect as of a later incarnation than before, or has contradicted that.
// ours says that our own memberlist suspects it.
func (s *suspects) recordState(name pki.Name, m guard.Message, isLocal bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.byName[name]
	if before != nil && m.Incarnation <= before.Incarnation {
		if isLocal && m.Incarnation == before.Incarnation {
			before.isLocal = m.Kind == guard.Suspect // and not Dead
		}
		return false
	}
	switch m.Kind {
	case guard.Alive:
		delete(s.byName, name)
		return before != nil
	case guard.Suspect:
		if s.byName == nil {
			s.byName = make(map[pki.Name]*suspicion)
		}
		s.byName[name] = &suspicion{Message: m.Clone(), isLocal: isLocal, since: time.Now()}
		return true
	}
	return false
}

// isUnrefuted reports whether a member has not contradicted a suspicion.
func (s *suspects) isUnrefuted(m guard.Message) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	entry := s.byName[pki.Name(m.Node)]
	return entry != nil && entry.Incarnation == m.Incarnation
}

// nextReminder returns the suspicion to send to a member now. A member that was sent it often enough is still known, so
// that the suspicion is no news when it comes again late.
func (s *suspects) nextReminder(name pki.Name) (guard.Message, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entry := s.byName[name]
	if entry == nil || entry.reminders >= maxReminders && !entry.isLocal {
		return guard.Message{}, false
	}
	entry.reminders++
	return entry.Message, true
}

// listSuspects drops old suspicions, and returns whose are left.
func (s *suspects) listSuspects() []pki.Name {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byName, func(_ pki.Name, entry *suspicion) bool { return time.Since(entry.since) >= suspicionLifetime })
	return slices.Collect(maps.Keys(s.byName))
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
		for pending := true; pending && retry.Sleep(ctx, reminderInterval); {
			overdue, open := c.refutation.checkOverdue(time.Now())
			if overdue {
				c.config.LocalNode.RepeatAlive()
			}
			all := c.suspects.listSuspects()
			for _, name := range all {
				c.sendReminder(name)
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

func (c *Checker) sendReminder(name pki.Name) {
	if p := c.config.Roster.Get(name); p != nil {
		if m, ok := c.suspects.nextReminder(name); ok {
			c.sendMessage(p, m)
		}
	}
}

// askToRefute has a member say itself that it is alive, because whoever says so has no proof of it.
func (c *Checker) askToRefute(p *guard.Peer) {
	if c.suspects.recordState(p.Name, guard.NewAliveRequest(p.Name, c.config.Name), false) {
		c.sendReminder(p.Name)
		c.wakeUp()
	}
}

// notifySomeMembers sends some members now what memberlist sends them at its next rounds: a suspect must hear of the
// suspicion, and be heard, before the others look whether its agent runs; see checkEnded.
func (c *Checker) notifySomeMembers(m guard.Message) {
	all, count := c.config.Roster.ValidPeers(), 0
	for _, i := range rand.Perm(len(all)) {
		if p := all[i]; p.Name != c.config.Name && string(p.Name) != m.Node && count < notifyCount {
			c.sendMessage(p, m)
			count++
		}
	}
}

// sendMessage sends a message of memberlist to one member, with the evidence for it. A lost one is sent again.
func (c *Checker) sendMessage(to *guard.Peer, m guard.Message) {
	about := []guard.Message{m}
	c.config.Transport.SendUntracked(to, guard.EncodePacket(about), c.config.Filter.TrackMessages(to, about, time.Now()))
}

// A host refuses connections to a port where nothing listens. So a crashed agent is told from one that is slow or far
// away, and is given up sooner.
//
// Threat C02: an attacker on the way can refuse connections in the name of the host. So that counts only for a member that
// is suspect, and that has had the time to contradict, because no other member passes on that it is alive.

// checkCrashed has memberlist give up a suspect whose host refuses connections twice.
func (c *Checker) checkCrashed(ctx context.Context, suspicion guard.Message) {
	self, suspect := c.config.Roster.Get(c.config.Name), c.config.Roster.Get(pki.Name(suspicion.Node))
	if self == nil || suspect == nil {
		return
	}
	for _, wait := range []time.Duration{c.config.ProbeInterval / 2, c.config.ProbeInterval / 4} {
		if !retry.Sleep(ctx, wait) || !c.suspects.isUnrefuted(suspicion) || !c.refusesConnections(ctx, suspect) {
			return
		}
	}
	c.config.Transport.Deliver(self, []guard.Message{guard.NewDeadMessage(suspicion, c.config.Name)})
}

func (c *Checker) refusesConnections(ctx context.Context, suspect *guard.Peer) bool {
	ctx, cancel := context.WithTimeout(ctx, c.config.ProbeInterval)
	defer cancel()
	return c.config.Transport.RefusesConnections(ctx, suspect)
}
