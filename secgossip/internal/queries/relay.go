package queries

import (
	"time"

	"github.com/secgossip/secgossip/internal/reply"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// relayedReply is a reply that was passed on.
type relayedReply struct {
	node string
	kind reply.Kind
}

// relay passes a reply of another node on to the origin of its query, and to nobody else.
//
// Threat C08: nobody can make this node send packets to a host of their choice. A reply is
// passed on only for a query that a client signed and that asks for it, from the node that
// signed the reply, until the query's deadline, and once for each kind.
func (x *Exchange) relay(from *guard.Peer, raw []byte) {
	s, err := reply.Parse(raw)
	if err != nil || s.Node != string(from.Name) {
		x.counts.repliesRefused.Add(1)
		return
	}
	passed := relayedReply{s.Node, s.Kind}
	x.mu.Lock()
	h := x.accepted[s.Query]
	if h == nil || h.query.Relay == 0 || time.Now().After(h.query.Deadline) || h.relayed[passed] {
		x.mu.Unlock()
		return // late, or sent again: nothing that its sender did wrong
	}
	x.mu.Unlock()
	if s.Verify(from.Credential.SigningKey, x.config.Cluster) != nil || x.config.Roster.IsRevoked(from) {
		x.counts.repliesRefused.Add(1)
		return
	}
	x.mu.Lock()
	if h.relayed == nil {
		h.relayed = make(map[relayedReply]bool)
	}
	h.relayed[passed] = true
	x.mu.Unlock()
	origin := x.config.Roster.Get(pki.Name(h.query.Origin))
	payload, err := wire.BatchReplies.Append(nil, [][]byte{raw})
	if origin == nil || err != nil {
		return
	}
	x.counts.repliesRelayed.Add(1)
	_ = x.transport.Send(origin, wire.PacketReplies, payload) // its node also sends it directly, and again
}
