package transport

import (
	"net/netip"
	"sync"

	"github.com/secgossip/secgossip/internal/slots"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
)

// sources knows where members are: what their signed records name, and where something
// authenticated of theirs last came from. It follows both as they come, so that the source
// of a connection is looked up in one step. It holds the nodes of the roster, each with
// at most wire.MaxEndpoints sources and the one seen.
//
// A member that lies can name the sources of strangers. They then share the
// reserve with members, at most knownPerSource places for each.
type sources struct {
	mu      sync.Mutex
	members map[pki.Name]*memberSources
	count   map[netip.Prefix]int // how often members name or use a source
}

type memberSources struct {
	advertised []netip.Prefix
	lastSource netip.Prefix // zero: nowhere yet
}

func newSources() *sources {
	return &sources{members: make(map[pki.Name]*memberSources), count: make(map[netip.Prefix]int)}
}

// isMemberSource reports whether a member is at a source.
func (s *sources) isMemberSource(source netip.Prefix) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count[source] > 0
}

// updateFromRecord follows a new or changed record.
func (s *sources) updateFromRecord(peer *guard.Peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.members[peer.Name]
	if at == nil {
		at = new(memberSources)
		s.members[peer.Name] = at
	}
	for _, source := range at.advertised {
		s.decrementLocked(source)
	}
	at.advertised = at.advertised[:0]
	for _, endpoint := range peer.Record.Endpoints {
		source := slots.SourceOf(endpoint.Addr())
		at.advertised = append(at.advertised, source)
		s.count[source]++
	}
}

// forgetSource drops a node that the roster has forgotten.
func (s *sources) forgetSource(name pki.Name) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.members[name]
	if at == nil {
		return
	}
	for _, source := range append(at.advertised, at.lastSource) {
		s.decrementLocked(source)
	}
	delete(s.members, name)
}

// recordSource notes where something authenticated came from, if its node is in the roster.
func (s *sources) recordSource(name pki.Name, source netip.Prefix) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.members[name]
	if at == nil || at.lastSource == source {
		return
	}
	s.decrementLocked(at.lastSource)
	at.lastSource = source
	s.count[source]++
}

func (s *sources) decrementLocked(source netip.Prefix) {
	if s.count[source]--; s.count[source] <= 0 {
		delete(s.count, source)
	}
}
