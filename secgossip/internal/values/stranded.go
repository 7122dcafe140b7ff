package values

import (
	"maps"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// A value is stranded if its keeper was evicted and no other keeper stores the value. New hosts refuse it. A
// keeper cannot adopt it either, because the evicted key may have signed it after the eviction. So a client
// has to set it again.

// noteStrandedLocked records a value that a member has sent, and that this host refuses only because of an eviction.
func (s *Store) noteStrandedLocked(v *Value) {
	maps.DeleteFunc(s.refused, func(name string, old *Value) bool { return !old.isNewerThan(s.byName[name]) })
	if v.isNewerThan(s.refused[v.Name]) && (len(s.refused) < wire.MaxValues || s.refused[v.Name] != nil) {
		s.refused[v.Name] = v
	}
}

// ListStranded returns the stranded values that this host stores or has refused, ordered by name. It includes an unset
// value if this host still has a text for that name.
func (s *Store) ListStranded() []*Value {
	s.mu.Lock()
	defer s.mu.Unlock()
	stranded := make(map[string]*Value)
	for name, v := range s.byName {
		if v.IsSet() && v.isKeeperRevoked(s.trust) {
			stranded[name] = v
		}
	}
	for name, v := range s.refused {
		stored := s.byName[name]
		isReplaced := stored != nil && (stored.ID == v.ID || !v.isNewerThan(stored))
		if !isReplaced && (v.IsSet() || stored != nil && stored.IsSet()) && !v.isInvalidatedByTrustList(s.trust) {
			stranded[name] = v
		}
	}
	return sortByName(stranded)
}
