package slots

import (
	"crypto/sha256"
	"sync"
)

// GenerationalCache is a bounded cache with two generations of up to Limit keys each. When the current generation is
// full, it replaces the previous generation. Set Limit before use. GenerationalCache is not safe for concurrent use.
type GenerationalCache[K comparable, V any] struct {
	Limit                           int
	currentEntries, previousEntries map[K]V
}

// Get returns the value for key and copies the entry into the current generation.
func (c *GenerationalCache[K, V]) Get(key K) (V, bool) {
	if value, ok := c.currentEntries[key]; ok {
		return value, true
	}
	value, ok := c.previousEntries[key]
	if ok {
		c.Put(key, value)
	}
	return value, ok
}

// Has reports whether key is in the cache. Unlike Get, it does not refresh the entry.
func (c *GenerationalCache[K, V]) Has(key K) bool {
	_, young := c.currentEntries[key]
	_, old := c.previousEntries[key]
	return young || old
}

// IsFull reports whether the next Put discards the previous generation.
func (c *GenerationalCache[K, V]) IsFull() bool { return len(c.currentEntries) >= c.Limit }

// Put stores a value in the current generation.
func (c *GenerationalCache[K, V]) Put(key K, value V) {
	if c.IsFull() {
		c.previousEntries, c.currentEntries = c.currentEntries, nil
	}
	if c.currentEntries == nil {
		c.currentEntries = make(map[K]V)
	}
	c.currentEntries[key] = value
}

// RotateGenerations removes the keys that were not used by Put or Get since the previous call of RotateGenerations.
func (c *GenerationalCache[K, V]) RotateGenerations() {
	c.previousEntries, c.currentEntries = c.currentEntries, nil
}

// Remove deletes a key.
func (c *GenerationalCache[K, V]) Remove(key K) {
	delete(c.currentEntries, key)
	delete(c.previousEntries, key)
}

// DigestCache is a cache of the digests of the last few thousand verified messages. Gossip delivers each message
// several times, and an identical copy needs no second verification. The zero value is ready to use, and DigestCache
// is safe for concurrent use.
type DigestCache struct {
	mu      sync.Mutex
	digests GenerationalCache[[sha256.Size]byte, struct{}]
}

const maxDigestsPerGeneration = 4096

// Has reports whether the message is in the cache, and refreshes its entry.
func (c *DigestCache) Has(raw []byte) bool {
	digest := sha256.Sum256(raw)
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.digests.Get(digest)
	return ok
}

// Add adds a message to the cache.
func (c *DigestCache) Add(raw []byte) {
	digest := sha256.Sum256(raw)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.digests.Limit = maxDigestsPerGeneration
	c.digests.Put(digest, struct{}{})
}

// RotateGenerations removes the messages that were not used by Add or Has since the previous call of RotateGenerations.
func (c *DigestCache) RotateGenerations() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.digests.RotateGenerations()
}
