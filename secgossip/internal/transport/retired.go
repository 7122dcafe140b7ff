package transport

import (
	"maps"

	"github.com/secgossip/secgossip/pki"
)

// forgetSession ends the session with a node that the roster has forgotten.
func (s *sessions) forgetSession(name pki.Name) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.lastWarnings, name)
	p := s.get(name)
	if p == nil {
		return
	}
	s.peersMu.Lock()
	delete(s.peers, name)
	s.peersMu.Unlock()
	p.isCutOff.Store(true)
	s.inbox.RemovePeer(p.party.Key)
	p.fallback.closeStreams()
	s.retiredSessions[name] = p
	s.dropRetiredLocked()
}

// resumeLocked goes on with the session of a node that was forgotten and is back.
func (s *sessions) resumeLocked(name pki.Name) {
	p := s.retiredSessions[name]
	if p == nil {
		return
	}
	delete(s.retiredSessions, name)
	p.isCutOff.Store(false)
	for number := range s.epochs {
		if p.senders[number] == nil {
			s.deriveKeysLocked(p, number)
		} else {
			s.addReceiverLocked(p, number)
		}
	}
	p.primarySender.Store(p.senders[s.primary])
	s.putSession(name, p)
}

// dropRetiredLocked drops the retired sessions without a key in an epoch that is held.
func (s *sessions) dropRetiredLocked() {
	maps.DeleteFunc(s.retiredSessions, func(_ pki.Name, p *session) bool {
		if len(p.senders) > 0 {
			return false
		}
		s.dropLocked(p)
		return true
	})
}

// allWithRetiredLocked returns all sessions that have keys.
func (s *sessions) allWithRetiredLocked() []*session {
	all := s.all()
	for _, p := range s.retiredSessions {
		all = append(all, p)
	}
	return all
}
