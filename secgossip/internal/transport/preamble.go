package transport

import (
	"crypto/rand"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/limit/slots"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// estimateClock returns the probable time of the node want, so that a host with a wrong clock accepts a preamble. A
// listener that reports a false time gains nothing, because the preamble is valid at no other node.
//
// Without a reading of that clock, refused dials alternate between the cluster time and this host's time. The cluster
// time is wrong if most clocks were set since they were read.
func (t *Transport) estimateClock(want pki.Name, clock *clockReading) time.Time {
	if clock != nil {
		return clock.clockNow(t.uptime())
	}
	if p := t.sessions.get(want); p != nil && p.refusedGuesses.Load()%2 == 1 {
		return t.config.Now()
	}
	return t.parts.Clock.Cluster()
}

// isEstimateOutdated reports whether a refusal has changed the result of estimateClock so much that the node may accept
// the next preamble.
func (t *Transport) isEstimateOutdated(want pki.Name, estimate time.Time) bool {
	return t.estimateClock(want, t.clockOf(want)).Sub(estimate).Abs() > wire.PreambleTolerance
}

// newPreamble returns a preamble with the time now for the node want, or for the endpoint if want is empty.
func (t *Transport) newPreamble(want pki.Name, endpoint netip.AddrPort, now time.Time) wire.Preamble {
	target := wire.EndpointTarget(endpoint)
	if want != "" {
		target = wire.NodeTarget(string(want))
	}
	var random [8]byte
	rand.Read(random[:])
	return wire.NewPreamble(t.config.Keys.PreambleMAC, t.config.Trust.Cluster(),
		target, now, t.tagPreamble(uint64(now.UnixMilli()), random))
}

// preambleTargets returns the targets for which this node accepts a preamble: its name, the local address of
// the connection, and its advertised endpoints. With port mapping, a dialler knows only an advertised endpoint.
func (t *Transport) preambleTargets(local net.Addr) []wire.Target {
	all := []wire.Target{wire.NodeTarget(string(t.config.Name))}
	if tcp, ok := local.(*net.TCPAddr); ok {
		all = append(all, wire.EndpointTarget(tcp.AddrPort()))
	}
	if self := t.config.Roster.Get(t.config.Name); self != nil {
		for _, endpoint := range self.Record.Endpoints {
			all = append(all, wire.EndpointTarget(endpoint))
		}
	}
	return all
}

// preambleCache stores accepted preambles, so that a replayed preamble is rejected. It starts a new
// generation after twice wire.PreambleTolerance, so each entry stays for as long as its timestamp is valid.
type preambleCache struct {
	mu        sync.Mutex
	entries   slots.GenerationalCache[wire.Preamble, struct{}]
	rotatedAt time.Time
}

// maxCachedPreambles limits one generation of the cache. Only peers with the preamble key can fill the cache,
// because the MAC is checked first.
const maxCachedPreambles = 65_536

func newPreambleCache() *preambleCache {
	return &preambleCache{entries: slots.GenerationalCache[wire.Preamble, struct{}]{Limit: maxCachedPreambles}}
}

// addIfNew stores a preamble and reports whether it was new. If the cache is full, addIfNew returns false,
// because removing an entry early would allow a replay.
func (c *preambleCache) addIfNew(preamble wire.Preamble, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	// A preamble is valid for the tolerance before and after its timestamp.
	if age := now.Sub(c.rotatedAt); age >= 2*wire.PreambleTolerance {
		c.entries.RotateGenerations()
		c.rotatedAt = now
	}
	if c.entries.Has(preamble) || c.entries.IsFull() {
		return false
	}
	c.entries.Put(preamble, struct{}{})
	return true
}
