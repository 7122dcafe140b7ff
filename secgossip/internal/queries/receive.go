package queries

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

const (
	// maxAccepted is how many queries a node remembers until their deadline: at three
	// seconds each, more than 1,000 a second.
	maxAccepted = 4096

	// maxAcceptedPerClient is how many of them one client has at most, so that there is room for
	// others whatever it does.
	maxAcceptedPerClient = maxAccepted / 2

	// incomingQueueSize bounds the queries and replies that were opened and not yet looked
	// at. At 0.15 ms for each, 300 ms of work.
	incomingQueueSize = 2048

	// tickInterval is how often replies are sent again and old queries forgotten.
	tickInterval = 100 * time.Millisecond
)

// packet is one item of a packet about queries.
type packet struct {
	from *guard.Peer
	kind wire.PacketType
	raw  []byte
}

// acceptedQuery is a query that this node has accepted, until its deadline.
type acceptedQuery struct {
	query         Query
	isForThisNode bool // it is for this node

	// Guarded by Exchange.mu.
	isAnswered  bool // or it was said that no answer will come
	unconfirmed []*outgoingReply
	relayed     map[relayedReply]bool // what was passed on for others; three at most for each node
}

// Receive takes what packets say about queries. It runs where packets are received: it only
// queues. What is dropped is sent again.
func (x *Exchange) Receive(from *guard.Peer, kind wire.PacketType, items [][]byte) {
	for _, raw := range items {
		if !x.incoming.Add(from.Name, packet{from, kind, raw}) {
			x.counts.overflow.Add(1)
		}
	}
}

// receiveLoop deals with what members send, and tends to queries while there are any.
func (x *Exchange) receiveLoop() {
	var tick <-chan time.Time // nil: nothing to look after
	for {
		if tick == nil && x.hasQueries() {
			tick = time.After(tickInterval)
		}
		select {
		case <-x.ctx.Done():
			return
		case <-x.wake:
		case <-tick:
			tick = nil
			x.expireAndResend(time.Now())
		case sent := <-x.incoming.Waiting():
			switch in := x.incoming.Taken(sent); in.kind {
			case wire.PacketQueries:
				if !x.verified.Has(in.raw) {
					x.handleQuery(in.raw)
				}
			case wire.PacketReplies:
				_ = x.handleReply(in.raw) // its node sends it again until it is confirmed
			case wire.PacketRelay:
				x.relay(in.from, in.raw)
			}
		}
	}
}

func (x *Exchange) hasQueries() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.accepted)+len(x.asked) > 0
}

// expireAndResend forgets queries whose time is over, and sends again what nobody has confirmed.
func (x *Exchange) expireAndResend(now time.Time) {
	var open []*acceptedQuery
	x.mu.Lock()
	for _, h := range x.accepted {
		if now.After(h.query.Deadline) {
			x.forgetLocked(h)
			continue
		}
		open = append(open, h)
	}
	for id, a := range x.asked {
		if now.After(a.Query.Deadline.Add(lateGrace)) {
			delete(x.asked, id)
		}
	}
	x.mu.Unlock()
	for _, h := range open {
		x.sendReplies(h, now)
	}
}

// verifyQuery checks a query, and that it fits a packet.
func (x *Exchange) verifyQuery(raw []byte) (Query, error) {
	query, err := x.config.Verify(raw, x.config.Now())
	if err != nil {
		return Query{}, err
	}
	if len(raw) > wire.MaxQueryRaw {
		return Query{}, &refusal{
			fmt.Sprintf("query is too large: %d bytes with signature and token, at most %d", len(raw), wire.MaxQueryRaw), persist.ErrTooLarge,
		}
	}
	// Timers run by the monotonic clock: setting the clock of the host must not keep a query
	// open.
	left := min(query.Timeout, query.Expires.Sub(x.config.Now()))
	query.Deadline = time.Now().Add(left)
	return query, nil
}

// handleQuery verifies and accepts one query from a member.
func (x *Exchange) handleQuery(raw []byte) {
	query, err := x.verifyQuery(raw)
	if err != nil {
		x.counts.refused.Add(1)
		return
	}
	err = x.acceptQuery(raw, query)
	switch {
	case err == nil:
	case errors.Is(err, persist.ErrDuplicate):
		x.verified.Add(raw)
	case errors.Is(err, persist.ErrStale):
		x.verified.Add(raw)
		x.counts.refused.Add(1)
	default:
		x.counts.overflow.Add(1)
		x.logger.Debug("query not accepted", slog.String("query", query.Name), slog.Any("error", err))
	}
}

// acceptQuery puts a verified query into the journal, spreads it, and replies if it is for this
// node.
//
// Threat C05: a query is accepted once, like an event, however often and by whomever it is
// sent again, and after a loss of the journal none from before the start.
func (x *Exchange) acceptQuery(raw []byte, query Query) error {
	if query.Issued.Before(x.journal.Since(x.config.Now()).Add(-pki.Tolerance)) {
		return &refusal{"query was asked before this node began its journal, which does not say whether it was accepted; ask again", persist.ErrStale}
	}
	h := &acceptedQuery{query: query, isForThisNode: query.For(string(x.config.Name), x.config.Members.OwnTags())}
	if (h.isForThisNode || query.Relay > 0) && !x.remember(h) {
		return &refusal{"too many queries at once; try again", persist.ErrBusy}
	}
	fresh, err := x.journal.Accept(query.ID, query.Expires, x.config.Now())
	if err != nil || !fresh {
		x.forgetQuery(h)
		if err == nil {
			err = &refusal{"query was accepted before", persist.ErrDuplicate}
		}
		return err
	}
	x.counts.accepted.Add(1)
	x.config.Clocks.WitnessQuery(query.LTime)
	x.verified.Add(raw) // gossip brings it back
	x.config.Gossip.SpreadUntil(query.Deadline, raw)
	if h.isForThisNode {
		x.respond(h)
	}
	return nil
}

// remember keeps a query until its deadline. It is false when there are too many.
func (x *Exchange) remember(h *acceptedQuery) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.accepted[h.query.ID] != nil {
		return true // the journal will say that it is a duplicate
	}
	if !x.clients.Take(h.query.ClientKey) {
		return false
	}
	x.accepted[h.query.ID] = h
	x.wakeLoop()
	return true
}

// forgetQuery undoes remember, unless that found the query there already.
func (x *Exchange) forgetQuery(h *acceptedQuery) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.accepted[h.query.ID] == h {
		x.forgetLocked(h)
	}
}

func (x *Exchange) forgetLocked(h *acceptedQuery) {
	delete(x.accepted, h.query.ID)
	x.clients.GiveBack(h.query.ClientKey)
}
