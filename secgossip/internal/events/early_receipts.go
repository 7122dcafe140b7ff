package events

import (
	"sync"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// maxEarlyRequests is the maximum number of entries in earlyRequests.
const maxEarlyRequests = 256

// earlyRequests holds the receipt requests for events that this node has not accepted yet. It stores the
// latest requester of each event. The first request usually arrives while the event is written to disk. The
// zero value is ready for use.
type earlyRequests struct {
	mu      sync.Mutex
	byEvent map[persist.Key]*guard.Peer
}

// storeRequest stores a request. If the set is full, it drops all earlier requests, which their senders repeat.
func (e *earlyRequests) storeRequest(key persist.Key, sender *guard.Peer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byEvent == nil || len(e.byEvent) >= maxEarlyRequests {
		e.byEvent = make(map[persist.Key]*guard.Peer)
	}
	e.byEvent[key] = sender
}

// take removes the request for an event, and returns its sender or nil.
func (e *earlyRequests) take(key persist.Key) *guard.Peer {
	e.mu.Lock()
	defer e.mu.Unlock()
	sender := e.byEvent[key]
	delete(e.byEvent, key)
	return sender
}

// answerRequest sends a receipt now, or stores the request until the event is accepted.
func (b *Bus) answerRequest(key persist.Key, sender *guard.Peer) {
	b.followCalls.early.storeRequest(key, sender) // first, because the event may be accepted at any moment
	if b.journal.Has(key) {
		b.followCalls.early.take(key)
		b.sendReceipt(key, sender)
	}
}

// answerEarlyRequest sends the receipt for a newly accepted event, if a member or a local Follow call waits for it.
func (b *Bus) answerEarlyRequest(key persist.Key) {
	b.followCalls.recordReceipt(key, string(b.config.Name))
	if sender := b.followCalls.early.take(key); sender != nil {
		b.sendReceipt(key, sender)
	}
}

func (b *Bus) sendReceipt(key persist.Key, to *guard.Peer) {
	_ = b.transport.Send(to, wire.PacketReceipt, wire.Receipt{Event: key}.Append(nil)) // the member repeats its request
}
