package queries

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/reply"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

const (
	// resendAfter is the first wait for a confirmation before a reply is sent again. The
	// wait grows by a quarter each time, up to resendAfterMax: in the six seconds that thirty
	// nodes have, a reply is sent seven times.
	resendAfter    = 500 * time.Millisecond
	resendAfterMax = 4 * time.Second

	// maxRelayed is how often a reply goes through other members as well. A client can ask
	// for 255 of them, and an origin that has died confirms nothing.
	maxRelayed = 2

	// maxStreams is how many long replies are sent at once.
	maxStreams = 4
)

// outgoing is a reply of this node that the origin has not confirmed yet.
type outgoing struct {
	kind reply.Kind
	raw  []byte
	next time.Time     // when it is sent again
	wait time.Duration // from then until the time after that
	busy bool          // it is being sent by stream
	sent int           // how often it was sent

	offered [sha256.Size]byte // digest of raw, if the origin was told to fetch it; else zero
}

// respond acknowledges a query for this node, and has the observer answer it.
func (x *Exchange) respond(h *heard) {
	if h.query.Ack {
		x.sendOwnReply(h, reply.Ack, nil)
	}
	if !h.query.Ping {
		x.config.Observe(h.query)
	}
}

// Answer gives this node's answer to a query that the observer was told of: the first one
// counts. Errors: ErrNoQuery, and persist.ErrTooLarge.
func (x *Exchange) Answer(id ID, payload []byte) error {
	if len(payload) > reply.MaxPayload {
		return &refusal{fmt.Sprintf("answer of %d bytes: %d is the most", len(payload), reply.MaxPayload), persist.ErrTooLarge}
	}
	return x.concludeQuery(id, reply.Answer, payload)
}

// NoAnswer says that no answer to a query will come from this node, so that nobody
// waits for it. Errors: ErrNoQuery.
func (x *Exchange) NoAnswer(id ID) error { return x.concludeQuery(id, reply.Nothing, nil) }

// Fail says that no answer to a query will come from this node because a handler failed, and how.
// Errors: ErrNoQuery.
func (x *Exchange) Fail(id ID, how string) error {
	return x.concludeQuery(id, reply.Failed, []byte(strings.ToValidUTF8(how[:min(len(how), reply.MaxReason)], "")))
}

// Delay says that this node has no answer to a query yet: its handler runs, or is busy with
// events that came before. An answer may still come. Errors: ErrNoQuery.
func (x *Exchange) Delay(id ID, busy bool) error {
	x.mu.Lock()
	h := x.heard[id]
	open := h.openLocked(time.Now())
	x.mu.Unlock()
	if !open {
		return ErrNoQuery
	}
	kind := reply.Running
	if busy {
		kind = reply.Busy
	}
	if understandsReasons(x.config.Roster.Get(pki.Name(h.query.Origin))) {
		x.sendOwnReply(h, kind, nil)
	}
	return nil
}

// understandsReasons reports whether a node takes replies that explain why there is no answer.
func understandsReasons(p *guard.Peer) bool {
	return p != nil && p.Record.Version().Understands(wire.Reasons)
}

// Open returns a query that this node may still answer. The error is ErrNoQuery.
func (x *Exchange) Open(id ID) (Query, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	h := x.heard[id]
	if !h.openLocked(time.Now()) {
		return Query{}, ErrNoQuery
	}
	return h.query, nil
}

// openLocked reports whether this node may still answer. h may be nil.
func (h *heard) openLocked(now time.Time) bool {
	return h != nil && h.mine && !h.answered && !h.query.Ping && !now.After(h.query.Deadline)
}

func (x *Exchange) concludeQuery(id ID, kind reply.Kind, payload []byte) error {
	x.mu.Lock()
	h := x.heard[id]
	if !h.openLocked(time.Now()) {
		x.mu.Unlock()
		return ErrNoQuery
	}
	h.answered = true
	x.mu.Unlock()
	if kind.Explains() && !understandsReasons(x.config.Roster.Get(pki.Name(h.query.Origin))) {
		kind, payload = reply.Nothing, nil
	}
	x.sendOwnReply(h, kind, payload)
	return nil
}

// sendOwnReply signs a reply and sends it, until it is confirmed or the deadline is over.
func (x *Exchange) sendOwnReply(h *heard, kind reply.Kind, payload []byte) {
	raw, err := reply.Sign(x.config.Signing, x.config.Cluster, reply.Reply{
		Query: h.query.ID, Node: string(x.config.Name), Kind: kind, Payload: payload,
	})
	if err != nil { // the key may be gone when the agent stops
		x.logger.Error("reply not signed", slog.String("query", h.query.Name), slog.Any("error", err))
		return
	}
	x.mu.Lock()
	h.out = append(h.out, &outgoing{kind: kind, raw: raw, wait: resendAfter})
	x.mu.Unlock()
	x.sendReplies(h, time.Now())
	x.lookAfter()
}

// sendReplies sends to the origin what is due.
func (x *Exchange) sendReplies(h *heard, now time.Time) {
	for _, out := range x.takeDueReplies(h, now) {
		switch {
		case h.query.Origin == string(x.config.Name):
			if x.takeReply(out.raw) == nil {
				x.confirmed(h.query.ID, out.kind)
			}
		case len(out.raw) <= x.longestPacket(h):
			x.sendByPacket(h, out.raw, out.relays)
		default:
			x.sendByStream(h, out.outgoing)
		}
	}
}

// longestPacket is how many bytes of a reply a packet to the origin can have. If others may have to forward it, there
// is a little less room.
func (x *Exchange) longestPacket(h *heard) int {
	if origin := x.config.Roster.Get(pki.Name(h.query.Origin)); origin != nil && !x.transport.Dials(origin) {
		return wire.MaxForwardedPayload - wire.LengthSize
	}
	return wire.MaxPacketReply
}

// dueReply is a reply that is sent now.
type dueReply struct {
	*outgoing
	relays int // other members that it also goes through
}

// takeDueReplies takes the replies whose time to be sent has come.
func (x *Exchange) takeDueReplies(h *heard, now time.Time) []dueReply {
	x.mu.Lock()
	defer x.mu.Unlock()
	var due []dueReply
	for _, out := range h.out {
		if out.busy || now.Before(out.next) {
			continue
		}
		out.next = now.Add(out.wait)
		out.wait = min(out.wait+out.wait/4, resendAfterMax)
		relays := h.query.Relay
		if out.sent++; out.sent > maxRelayed {
			relays = 0
		}
		due = append(due, dueReply{out, relays})
	}
	return due
}

// sendByPacket sends a short reply straight to the origin, and through so many other members.
// Errors do not matter: what is not confirmed is sent again.
func (x *Exchange) sendByPacket(h *heard, raw []byte, relays int) {
	payload, err := wire.BatchReplies.Append(nil, [][]byte{raw})
	if err != nil {
		panic("internal error: a reply that was measured does not fit: " + err.Error())
	}
	origin := x.config.Roster.Get(pki.Name(h.query.Origin))
	if origin != nil {
		_ = x.transport.Send(origin, wire.PacketReplies, payload)
	}
	if relays == 0 {
		return
	}
	others := x.config.Members.Random(relays + 1) // one of them may be the origin
	others = slices.DeleteFunc(others, func(p *guard.Peer) bool { return string(p.Name) == h.query.Origin })
	for _, other := range others[:min(len(others), relays)] {
		_ = x.transport.Send(other, wire.PacketRelay, payload)
	}
}

// offerReply tells the origin to fetch a long reply by packets. An origin of an earlier version does not know how.
func (x *Exchange) offerReply(origin *guard.Peer, out *outgoing) {
	if !origin.Record.Version().Understands(wire.Parts) {
		return
	}
	digest := sha256.Sum256(out.raw)
	x.mu.Lock()
	out.offered = digest
	x.mu.Unlock()
	_ = x.transport.Send(origin, wire.PacketOffer, wire.Offer{Digest: digest, Size: len(out.raw)}.Append(nil)) // it is offered again
}

// Offered returns a reply of this node that its origin may fetch, by its digest; nil if there is none.
func (x *Exchange) Offered(digest [sha256.Size]byte) []byte {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, h := range x.heard {
		for _, out := range h.out {
			if out.offered == digest {
				return out.raw
			}
		}
	}
	return nil
}

// sendByStream sends a long reply by a stream of its own, and does not wait for it. If no stream gets to the
// origin, it offers the reply.
func (x *Exchange) sendByStream(h *heard, out *outgoing) {
	origin := x.config.Roster.Get(pki.Name(h.query.Origin))
	if origin != nil && !x.transport.Dials(origin) {
		x.offerReply(origin, out)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if origin == nil || x.streams >= maxStreams || x.ctx.Err() != nil {
		return
	}
	x.streams++
	out.busy = true
	x.running.Go(func() {
		ctx, cancel := context.WithDeadline(x.ctx, h.query.Deadline)
		defer cancel()
		err := x.transport.SendReply(ctx, origin, out.raw)
		x.mu.Lock()
		x.streams--
		out.busy = false
		x.mu.Unlock()
		if err == nil {
			x.confirmed(h.query.ID, out.kind)
			return
		}
		x.offerReply(origin, out)
		x.logger.Debug("reply not sent by stream", slog.String("node", string(origin.Name)), slog.Any("error", err))
	})
}

// confirmed ends the sending of a reply: it has arrived.
func (x *Exchange) confirmed(id ID, kind reply.Kind) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if h := x.heard[id]; h != nil {
		h.out = slices.DeleteFunc(h.out, func(out *outgoing) bool { return out.kind == kind })
	}
}

// ReceiveTaken notes that a reply has arrived. Only the origin of its query can say so.
func (x *Exchange) ReceiveTaken(from *guard.Peer, _ wire.PacketType, payload []byte) error {
	taken, err := wire.ParseTaken(payload)
	if err != nil {
		return err
	}
	x.mu.Lock()
	h := x.heard[taken.Query]
	x.mu.Unlock()
	if h != nil && h.query.Origin == string(from.Name) {
		x.confirmed(taken.Query, reply.Kind(taken.Kind))
	}
	return nil
}
