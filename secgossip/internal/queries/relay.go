package queries

import (
	"time"

	"github.com/secgossip/secgossip/internal/reply"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// relayedReply identifies a reply that this node has relayed.
type relayedReply struct {
	node string
	kind reply.Kind
}

// relay forwards the reply of another node to the origin of its query.
//
// Threat C08: an attacker cannot make this node send packets to an arbitrary host. The query must be signed
// by a client, request relaying and still be open. The reply must come from the node that signed it. Each
// kind of reply is relayed once.
func (x *Exchange) relay(from *guard.Peer, raw []byte) {
	s, err := reply.Parse(raw)
	if err != nil || s.Node != string(from.Name) {
		x.counts.repliesRefused.Add(1)
		return
	}
	passed := relayedReply{s.Node, s.Kind}
	x.mu.Lock()
	h := x.acceptedQueries[s.Query]
	if h == nil || h.query.Relay == 0 || time.Now().After(h.query.Deadline) || h.relayedReplies[passed] {
		x.mu.Unlock()
		return // late or repeated, which is not the sender's fault
	}
	x.mu.Unlock()
	if s.Verify(from.Credential.SigningKey, x.config.Cluster) != nil || x.config.Roster.IsRevoked(from) {
		x.counts.repliesRefused.Add(1)
		return
	}
	x.mu.Lock()
	if h.relayedReplies == nil {
		h.relayedReplies = make(map[relayedReply]bool)
	}
	h.relayedReplies[passed] = true
	x.mu.Unlock()
	origin := x.config.Roster.Get(pki.Name(h.query.Origin))
	payload, err := wire.BatchReplies.Append(nil, [][]byte{raw})
	if origin == nil || err != nil {
		return
	}
	x.counts.repliesRelayed.Add(1)
	// The replying node also sends it directly, and repeats it.
	_ = x.transport.Send(origin, wire.PacketReplies, payload)
}
