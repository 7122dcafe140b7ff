package events

import (
	"log/slog"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// This file mends by stream what packets do not: two members that meet on a stream tell
// their tallies and bring each other what one of them lacks. memberlist has them meet when
// one joins, twice a minute, and when a probe by datagram is not answered. So a node that
// was away for long, or that no datagram reaches, soon has everything.

const (
	// SyncPause is between two streams for that: 9,000 events a second, and of a member
	// that lies about what it has ten handshakes a second at most.
	SyncPause = 100 * time.Millisecond

	// streamQueueTimeout is how long what a stream brought waits for the goroutines that verify
	// events. Other parts of the stream wait as well.
	streamQueueTimeout = time.Second
)

// Summary says what this node has of all origins.
func (b *Bus) Summary() wire.Summary { return b.store.fullSummary() }

// EventsMissingFrom returns the events that a member lacks by its tally, most bytes of them at most.
func (b *Bus) EventsMissingFrom(theirs wire.Summary, most int) [][]byte {
	items, _ := b.store.eventsLackedBy(theirs, most, 0, b.config.Now())
	for i, item := range items { // their lengths count too
		if most -= wire.LengthSize + len(item); most < 0 || i >= wire.MaxRepairItems {
			return items[:i]
		}
	}
	return items
}

// syncRequest is a member that may have events which this node lacks.
type syncRequest struct {
	from         *guard.Peer
	hadNewEvents bool         // some were new
	gapOrigin    *wire.Origin // packets do not bring what is lacking of this one; nil: it is not known of which
}

// requestSync has moreLoop ask a member, unless it has somebody to ask already.
func (b *Bus) requestSync(m syncRequest) {
	select {
	case b.syncRequests <- m:
	default:
	}
}

// Take has events verified that a member brought when it was told mine. They have a way of their own to eventLoop, so that gossip
// gets half of its time whatever a stream brings.
func (b *Bus) Take(from *guard.Peer, mine, theirs wire.Summary, items [][]byte) {
	if len(items) == 0 {
		b.origins.recordComplete(theirs)
		if b.needsCatchUp.Load() || b.store.lacks(theirs) {
			b.requestSync(syncRequest{from: from})
		}
		return
	}
	before := b.repairedCount.Load()
	deadline := time.NewTimer(streamQueueTimeout)
	defer deadline.Stop()
	// The empty one at the end is taken when those before it were dealt with.
	for i, item := range append(items, nil) {
		select {
		case b.streamQueue <- incomingEvent{raw: item, isRepair: true}:
		case <-deadline.C:
			b.counts.overflow.Add(uint64(len(items) - i))
			return
		case <-b.ctx.Done():
			return
		}
	}
	lacks := b.store.lacks(theirs)
	brought := b.repairedCount.Load() > before && !slices.Equal(b.store.fullSummary().Entries, mine.Entries)
	if b.needsCatchUp.Load() || lacks {
		b.requestSync(syncRequest{from: from, hadNewEvents: brought && lacks})
	}
}

// retryState says when a member is asked again that has brought nothing new. Nil: now.
type retryState struct {
	at   time.Time
	wait time.Duration
}

func (v *retryState) mayAskAgain(now time.Time) bool { return v == nil || now.Sub(v.at) >= v.wait }

func (v *retryState) planAgain(now time.Time, brought bool) *retryState {
	if v == nil || brought {
		return &retryState{now, historyRetry}
	}
	return &retryState{now, min(2*v.wait, historyRetryMax)}
}

// syncLoop opens streams to members that have more than they brought.
func (b *Bus) syncLoop() {
	asked := make(map[pki.Name]*retryState)
	var readForGap time.Time
	for {
		var m syncRequest
		select {
		case <-b.ctx.Done():
			return
		case m = <-b.syncRequests:
		}
		now, hasHistory := time.Now(), m.from.Record.Version().Understands(wire.History)
		wasBehind := b.needsCatchUp.Load()
		if wasBehind {
			b.catchUp(m.from)
		}
		var err error
		switch {
		case wasBehind && hasHistory: // it has brought all
		case m.gapOrigin != nil && hasHistory && now.Sub(readForGap) >= gapHistoryInterval:
			err = b.readHistory(m.from, b.config.Now(), m.gapOrigin.Node, m.gapOrigin.Node)
			readForGap = time.Now()
		case m.gapOrigin != nil: // packets go on
			continue
		case !hasHistory && m.hadNewEvents:
			err = b.transport.Repair(b.ctx, m.from)
		case hasHistory && (m.hadNewEvents || b.mayHaveMissedEvents() && asked[m.from.Name].mayAskAgain(now)):
			// Threat C10: a member that claims to have more is asked again at once only as long as it brings
			// valid events.
			if len(asked) >= wire.MaxRecords {
				clear(asked)
			}
			asked[m.from.Name] = asked[m.from.Name].planAgain(now, m.hadNewEvents)
			err = b.readHistory(m.from, b.historyCutoff(), fullHintRange[0], fullHintRange[1])
		default:
			continue
		}
		if err != nil { // at the next meeting
			b.logger.Debug("events not brought", slog.String("node", string(m.from.Name)), slog.Any("error", err))
		}
		if !retry.Sleep(b.ctx, SyncPause) {
			return
		}
	}
}
