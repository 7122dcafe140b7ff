package events

import (
	"maps"
	"sync"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// predecessors holds the latest event of each node, so that events of different origins stay in order. A gap
// in the sequence numbers reveals only a lost event of the same origin. So if a new event has another origin
// than the preceding event, a node sends the preceding event again first. A member that had lost the
// preceding event then holds back the new event. The zero value is ready to use.
type predecessors struct {
	mu         sync.Mutex
	byNode     map[[8]byte]predecessor
	newestNode [8]byte // node whose event has the highest Lamport time
}

// predecessor is an event that may be sent again.
type predecessor struct {
	origin    wire.Origin
	raw       []byte // origin signature and event
	ltime     uint64 // 0 for an event from the log
	expiresAt time.Time
	seenAt    time.Time // zero for an event from the log
}

// addEvent records a new event, and returns up to two events to send before it. The first is the last event
// from an earlier run of the same node. The second is the latest event of all nodes, if that comes from
// another node and is at least minRepairAge old.
func (p *predecessors) addEvent(e Event, now time.Time) (earlier [][]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	origin := e.position.Origin
	own, newest := p.byNode[origin.Node], p.byNode[p.newestNode]
	if own.origin != origin && now.Before(own.expiresAt) {
		earlier = append(earlier, own.raw)
	}
	if p.newestNode != origin.Node && now.Before(newest.expiresAt) && now.Sub(newest.seenAt) >= minRepairAge {
		earlier = append(earlier, newest.raw)
	}
	if e.LTime >= own.ltime {
		p.storeLocked(predecessor{origin, e.originSigned, e.LTime, e.Expires, now})
	}
	if e.LTime >= newest.ltime {
		p.newestNode = origin.Node
	}
	return earlier
}

// restoreEvent records an event from the log. The caller passes the events in the order of their acceptance.
func (p *predecessors) restoreEvent(origin wire.Origin, e loggedEvent) {
	p.mu.Lock()
	defer p.mu.Unlock()
	raw := append(p.byNode[origin.Node].raw[:0], e.raw...)
	p.storeLocked(predecessor{origin: origin, raw: raw, expiresAt: e.expiresAt})
	p.newestNode = origin.Node
}

func (p *predecessors) storeLocked(e predecessor) {
	if p.byNode == nil {
		p.byNode = make(map[[8]byte]predecessor)
	}
	p.byNode[e.origin.Node] = e
}

// lastEvents returns the latest event of a node and the latest event of all nodes. An entry is nil if there is none.
func (p *predecessors) lastEvents(node [8]byte) [2][]byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	return [2][]byte{p.byNode[node].raw, p.byNode[p.newestNode].raw}
}

// expire removes the expired events.
func (p *predecessors) expire(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.byNode, func(_ [8]byte, e predecessor) bool { return !now.Before(e.expiresAt) })
}
