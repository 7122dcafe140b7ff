package transport

import (
	"net/netip"
	"sync"

	"github.com/secgossip/secgossip/internal/limit/slots"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// sources indexes the source addresses of members, so that a new connection is classified with one lookup. For
// each node in the roster it holds the advertised addresses and the source of the last authenticated traffic.
//
// A malicious member can advertise the addresses of attackers. These attackers can then use the reserved
// slots, at most slotsPerMemberSource for each source.
type sources struct {
	mu      sync.Mutex
	members map[pki.Name]*memberSources
	count   map[netip.Prefix]int // number of references to each source in members
}

type memberSources struct {
	peer               *guard.Peer
	advertisedPrefixes []netip.Prefix
	lastSource         netip.Prefix // source of the last authenticated traffic; zero: none yet
}

func newSources() *sources {
	return &sources{members: make(map[pki.Name]*memberSources), count: make(map[netip.Prefix]int)}
}

// isMemberSource reports whether a member advertises or uses a source.
func (s *sources) isMemberSource(source netip.Prefix) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count[source] > 0
}

// updateFromRecord replaces the advertised sources of a peer with the sources in its record.
func (s *sources) updateFromRecord(peer *guard.Peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	prefixes := s.members[peer.Name]
	if prefixes == nil {
		prefixes = new(memberSources)
		s.members[peer.Name] = prefixes
	}
	for _, source := range prefixes.advertisedPrefixes {
		s.decrementLocked(source)
	}
	prefixes.peer = peer
	prefixes.advertisedPrefixes = prefixes.advertisedPrefixes[:0]
	for _, endpoint := range peer.Record.Endpoints {
		source := slots.SourceOf(endpoint.Addr())
		prefixes.advertisedPrefixes = append(prefixes.advertisedPrefixes, source)
		s.count[source]++
	}
}

// forgetSource removes the sources of a node that the roster has forgotten.
func (s *sources) forgetSource(name pki.Name) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetLocked(name)
}

// forgetRevoked removes the sources of revoked nodes, so that they get no reserved slots (threat N08).
func (s *sources) forgetRevoked(isRevoked func(*guard.Peer) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, prefixes := range s.members {
		if isRevoked(prefixes.peer) {
			s.forgetLocked(name)
		}
	}
}

func (s *sources) forgetLocked(name pki.Name) {
	prefixes := s.members[name]
	if prefixes == nil {
		return
	}
	for _, source := range append(prefixes.advertisedPrefixes, prefixes.lastSource) {
		s.decrementLocked(source)
	}
	delete(s.members, name)
}

// recordSource stores the source of authenticated traffic from a node. It ignores nodes that are not in the roster.
func (s *sources) recordSource(name pki.Name, source netip.Prefix) {
	s.mu.Lock()
	defer s.mu.Unlock()
	prefixes := s.members[name]
	if prefixes == nil || prefixes.lastSource == source {
		return
	}
	s.decrementLocked(prefixes.lastSource)
	prefixes.lastSource = source
	s.count[source]++
}

func (s *sources) decrementLocked(source netip.Prefix) {
	s.count[source]--
	if s.count[source] <= 0 {
		delete(s.count, source)
	}
}
