package transport

import (
	"crypto/rand"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/slots"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// newPreamble returns a knock for the node want, or for the endpoint if want is empty. If the clock of the listener was
// read, the knock has the time of that clock, so that a host with a wrong clock is reached too. A listener that lies
// about its clock gets a knock that is valid at no other node.
func (t *Transport) newPreamble(want pki.Name, endpoint netip.AddrPort, clock *clockReading) wire.Preamble {
	var now time.Time
	if clock != nil {
		now = clock.clockNow(t.uptime())
	} else {
		now = t.config.ClusterTime()
	}
	target := wire.EndpointTarget(endpoint)
	if want != "" {
		target = wire.NodeTarget(string(want))
	}
	var random [8]byte
	rand.Read(random[:])
	return wire.NewPreamble(t.config.PreambleMAC, t.config.Trust.Cluster(), target, now, t.tagPreamble(uint64(now.UnixMilli()), random))
}

// preambleTargets is what a knock that came to the address local may be for: this node,
// that address, or one that this node tells others it is at. Behind port mapping
// only the last is what a dialler knows.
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

// preambleCache remembers knocks that were accepted, for as long as their time
// stamp would be: a recorded knock opens nothing. It turns every two tolerances, so an
// entry lives at least as long as its knock is valid.
type preambleCache struct {
	mu        sync.Mutex
	entries   slots.Memory[wire.Preamble, struct{}]
	rotatedAt time.Time
}

// maxCachedPreambles bounds a generation. Only holders of the knock key can fill it: the
// MAC is checked before.
const maxCachedPreambles = 65_536

func newPreambleCache() *preambleCache {
	return &preambleCache{entries: slots.Memory[wire.Preamble, struct{}]{Limit: maxCachedPreambles}}
}

// addIfNew reports whether the knock was not seen before, and remembers it. When the memory is
// full, no knock is the first: to forget one early would let a recorded one in.
func (m *preambleCache) addIfNew(preamble wire.Preamble, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	// A knock stays valid from its stamp minus to its stamp plus the tolerance.
	if age := now.Sub(m.rotatedAt); age >= 2*wire.PreambleTolerance {
		m.entries.Age()
		m.rotatedAt = now
	}
	if m.entries.Has(preamble) || m.entries.IsFull() {
		return false
	}
	m.entries.Put(preamble, struct{}{})
	return true
}
