package slots

import (
	"net"
	"net/netip"
	"sync"
	"time"
)

// SourceOf returns the prefix that identifies a peer for limits. That is the whole IPv4 address, or the /64
// of an IPv6 address, because a host can choose the lower half freely. An invalid address returns the zero
// prefix, which counts as one source.
func SourceOf(addr netip.Addr) netip.Prefix {
	addr = addr.Unmap()
	bits := 64
	if addr.Is4() {
		bits = 32
	}
	source, err := addr.Prefix(bits) // also drops the zone, which names a local interface
	if err != nil {
		return netip.Prefix{}
	}
	return source
}

// sourceOfNetAddr returns the source prefix of a TCP address, or the zero prefix for other addresses.
func sourceOfNetAddr(remote net.Addr) netip.Prefix {
	tcp, ok := remote.(*net.TCPAddr)
	if !ok {
		return netip.Prefix{}
	}
	return SourceOf(tcp.AddrPort().Addr())
}

// RecentSources is a set of source prefixes whose entries expire after one to three hours, or earlier if the set is
// full. It stores at most two generations of 1,024 entries, with about 100 bytes per entry. The zero value is ready to
// use.
type RecentSources struct {
	mu              sync.Mutex
	currentSources  map[netip.Prefix]struct{}
	previousSources map[netip.Prefix]struct{}
	rotatedAt       time.Time
}

const (
	recentLife = time.Hour
	maxRecent  = 1024
)

// Add adds a source to the set, or refreshes its entry.
func (r *RecentSources) Add(source netip.Prefix, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expireLocked(now)
	if _, ok := r.currentSources[source]; !ok && len(r.currentSources) >= maxRecent {
		r.rotateLocked(now)
	}
	r.currentSources[source] = struct{}{}
}

// Has reports whether a source is in the set.
func (r *RecentSources) Has(source netip.Prefix, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expireLocked(now)
	if _, ok := r.currentSources[source]; ok {
		return true
	}
	_, ok := r.previousSources[source]
	return ok
}

// expireLocked starts a new generation if the current generation is older than recentLife.
func (r *RecentSources) expireLocked(now time.Time) {
	switch age := now.Sub(r.rotatedAt); {
	case r.currentSources == nil || age >= 2*recentLife:
		r.rotateLocked(now)
		r.previousSources = nil
	case age >= recentLife:
		r.rotateLocked(now)
	}
}

func (r *RecentSources) rotateLocked(now time.Time) {
	r.previousSources, r.currentSources, r.rotatedAt = r.currentSources, make(map[netip.Prefix]struct{}), now
}
