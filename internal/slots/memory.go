package slots

import (
	"crypto/sha256"
	"sync"
)

// Memory is a map that forgets: it holds the last Limit keys and up to Limit older ones,
// and what was not asked for while Limit new keys came is gone. The zero value with a Limit
// is ready to use. Not safe for concurrent use.
type Memory[K comparable, V any] struct {
	Limit             int
	current, previous map[K]V
}

// Get returns key's value and keeps it from being forgotten.
func (m *Memory[K, V]) Get(key K) (V, bool) {
	if value, ok := m.current[key]; ok {
		return value, true
	}
	value, ok := m.previous[key]
	if ok {
		m.Put(key, value)
	}
	return value, ok
}

// Has reports whether a key is remembered, and does not keep it from being forgotten.
func (m *Memory[K, V]) Has(key K) bool {
	_, young := m.current[key]
	_, old := m.previous[key]
	return young || old
}

// IsFull reports whether older keys are forgotten for the next new one.
func (m *Memory[K, V]) IsFull() bool { return len(m.current) >= m.Limit }

// Put remembers a value.
func (m *Memory[K, V]) Put(key K, value V) {
	if m.IsFull() {
		m.previous, m.current = m.current, nil
	}
	if m.current == nil {
		m.current = make(map[K]V)
	}
	m.current[key] = value
}

// Age forgets what was neither put nor asked for since the call before.
func (m *Memory[K, V]) Age() { m.previous, m.current = m.current, nil }

// Remove forgets a key.
func (m *Memory[K, V]) Remove(key K) {
	delete(m.current, key)
	delete(m.previous, key)
}

// Seen remembers the last few thousand messages that were verified, by their digest. Gossip
// brings each several times, and byte for byte the same needs no second look. The zero value
// is ready, and safe for concurrent use.
type Seen struct {
	mu      sync.Mutex
	digests Memory[[sha256.Size]byte, struct{}]
}

const maxSeen = 4096

// Has reports whether a message is remembered.
func (s *Seen) Has(raw []byte) bool {
	digest := sha256.Sum256(raw)
	s.mu.Lock()
	defer s.mu.Unlock()
	_, ok := s.digests.Get(digest)
	return ok
}

// Add remembers a message.
func (s *Seen) Add(raw []byte) {
	digest := sha256.Sum256(raw)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.digests.Limit = maxSeen
	s.digests.Put(digest, struct{}{})
}

// Age forgets what was neither added nor asked for since the call before.
func (s *Seen) Age() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.digests.Age()
}
