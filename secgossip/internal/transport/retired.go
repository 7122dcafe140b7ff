package transport

import (
	"maps"
	"slices"

	"github.com/secgossip/secgossip/pki"
)

// forgetSession retires the session with a node that the roster has forgotten.
func (s *sessions) forgetSession(name pki.Name) {
	s.mu.Lock()
	defer s.mu.Unlock()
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

// reactivateSessionLocked reactivates the retired session of a node that has returned.
func (s *sessions) reactivateSessionLocked(name pki.Name) {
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
	p.primarySender.Store(p.senders[s.primaryEpoch])
	s.putSession(name, p)
}

// dropRetiredLocked drops the retired sessions that have no key in any stored epoch.
func (s *sessions) dropRetiredLocked() {
	maps.DeleteFunc(s.retiredSessions, func(_ pki.Name, p *session) bool {
		if len(p.senders) > 0 {
			return false
		}
		s.dropLocked(p)
		return true
	})
}

// allWithRetiredLocked returns the active and the retired sessions.
func (s *sessions) allWithRetiredLocked() []*session {
	return slices.AppendSeq(s.allSessions(), maps.Values(s.retiredSessions))
}
