package events

import (
	"bytes"
	"errors"
	"log/slog"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// This file brings events from the disks of members: what a node missed while it was off or cut off is more than
// members hold in memory, or has expired. A member sends its log from the oldest event on, without those that the
// asker has. Expired events are not delivered: the node learns by them what it has missed.

const (
	// catchUpSources is how many members are asked for what was fired before this start: one may have been away itself.
	catchUpSources = 3

	// historyRetry is how soon a member is asked again that says it has more and brought nothing. The time
	// doubles, up to askedAgainMax.
	historyRetry    = 10 * time.Minute
	historyRetryMax = 24 * time.Hour

	// gapHistoryDelay is how long packets have to bring what is lacking before disks are read for it. It is less than
	// OrderWait.
	gapHistoryDelay = time.Second

	// gapHistoryInterval is how often disks are read for what is lacking.
	gapHistoryInterval = 5 * time.Second

	// maxHistoryAge is how long ago something may have expired that is asked for while this node runs. Origins that
	// run no more are known for longer.
	maxHistoryAge = OriginLifetime - 10*time.Minute

	// historyQueueTimeout is how long what a log has brought waits for the goroutines that verify events.
	historyQueueTimeout = 10 * time.Second
)

// errVerifierBusy means that this node cannot deal with what a member brings. It is asked again later.
var errVerifierBusy = errors.New("this node is busy with earlier events")

// History hands over the events of the log that a request is for, with their marks, as many at once as fit a
// frame. Expired ones come apart. It is for a member, and ends with the error of send.
func (b *Bus) History(request wire.HistoryRequest, send func(items [][]byte, expired bool) error) error {
	theirs := make(map[wire.Origin]wire.SummaryEntry, len(request.Summary.Entries))
	for _, e := range request.Summary.Entries {
		theirs[e.Origin] = e
	}
	var items [][]byte
	size, areExpired := 0, false
	flush := func() error {
		if len(items) == 0 {
			return nil
		}
		defer func() { items, size = nil, 0 }()
		return send(items, areExpired)
	}
	now := b.config.Now()
	if err := b.log.replay(func(e loggedEvent) error {
		marked, err := wire.ParseOriginEvent(e.raw)
		if err != nil || bytes.Compare(marked.Node[:], request.Summary.From[:]) < 0 || bytes.Compare(marked.Node[:], request.Summary.To[:]) > 0 {
			return nil
		}
		entry, known := theirs[marked.Origin]
		expired := !now.Before(e.expires)
		if known && entry.Has(marked.Sequence) || !known && expired && e.expires.Before(request.Since) {
			return nil
		}
		if expired != areExpired || len(items) == wire.MaxRepairItems || size+wire.LengthSize+len(e.raw) > wire.MaxRepair {
			if err := flush(); err != nil {
				return err
			}
			areExpired = expired
		}
		items, size = append(items, e.raw), size+wire.LengthSize+len(e.raw)
		return nil
	}); err != nil {
		return err
	}
	if b.log.folder == "" {
		items = b.EventsMissingFrom(request.Summary, wire.MaxRepair)
	}
	return flush()
}

// readHistory takes in what a member has on its disk and this node lacks, of the origins from one hint to another.
func (b *Bus) readHistory(from *guard.Peer, since time.Time, first, last [8]byte) error {
	request := wire.HistoryRequest{Since: since, Summary: b.store.historySummary(first, last)}
	return b.transport.History(b.ctx, from, request, func(items [][]byte, expired bool) error {
		patience := time.NewTimer(historyQueueTimeout)
		defer patience.Stop()
		for _, item := range items {
			select {
			case b.streamQueue <- incomingEvent{raw: item, isRepair: true, isExpired: expired}:
			case <-patience.C:
				return errVerifierBusy
			case <-b.ctx.Done():
				return b.ctx.Err()
			}
		}
		return nil
	})
}

// mayHaveMissedEvents reports whether members may have something for this node that it lacks: what was fired before its
// first start is not for it.
func (b *Bus) mayHaveMissedEvents() bool {
	return b.origins.hasRunBefore || b.config.Now().Sub(b.startTime) > OriginLifetime
}

// historyCutoff is since when something may have expired that is asked for while this node runs.
func (b *Bus) historyCutoff() time.Time {
	if recent := b.config.Now().Add(-maxHistoryAge); recent.After(b.startTime) {
		return recent
	}
	return b.startTime
}

var fullHintRange = [2][8]byte{1: {0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff}}

// catchUp takes in what was fired since this node last ran, from the first member that it meets and from others.
func (b *Bus) catchUp(first *guard.Peer) {
	read, asked := 0, map[string]bool{string(b.config.Name): true}
	for _, from := range append([]*guard.Peer{first}, b.config.Members.Random(wire.MaxRecords)...) {
		if asked[string(from.Name)] || !from.Record.Version().Understands(wire.History) {
			continue
		}
		asked[string(from.Name)] = true
		if err := b.readHistory(from, b.missedSince, fullHintRange[0], fullHintRange[1]); err != nil {
			b.logger.Debug("events not read", slog.String("node", string(from.Name)), slog.Any("error", err))
		} else {
			read++
		}
		if read == catchUpSources || len(asked) > 2*catchUpSources || b.ctx.Err() != nil {
			break
		}
	}
	if read > 0 || len(asked) == 1 { // or nobody can say it
		b.needsCatchUp.Store(false)
		b.SaveSoon()
	}
}

// handleExpired looks at an event of a member's log that has expired. If it was for this node, it is missed. It takes
// its place in the order of its origin either way.
//
// Threat C04: the client's signature is verified as of when it was made, so no member can make one up.
func (b *Bus) handleExpired(raw []byte) {
	marked, err := wire.ParseOriginEvent(raw)
	if err != nil {
		b.counts.refused.Add(1)
		return
	}
	lacking, isKnown := b.store.lacksSequence(marked.OriginSequence)
	if !lacking || !isKnown && !b.origins.hasRunBefore || b.verifiedEvents.Has(raw) {
		return
	}
	event, err := b.config.VerifyExpired(marked.Event)
	if err != nil {
		b.counts.refused.Add(1)
		return
	}
	if b.config.Now().Before(event.Expires) { // by this clock it has not
		b.queueArrivals(b.processIncoming(incomingEvent{raw: raw, isRepair: true}))
		return
	}
	b.verifiedEvents.Add(raw) // other members bring it too
	had := b.journal.Has(event.Key())
	if origin := b.origins.node(marked.Origin); origin != nil {
		if marked.Verify(origin.Key(), b.config.State.Cluster) != nil {
			b.counts.refused.Add(1)
			return
		}
		event.Origin = string(origin.Name)
		ready, _ := b.store.add(marked, raw, Event{}, false, b.origins.baselineFor(marked.OriginSequence), b.config.Now())
		b.queueArrivals(ready)
	}
	if !had && !b.isStale(event, true) && event.isFor(string(b.config.Name), b.config.Members.OwnTags()) {
		b.recordMissed(event)
	}
}
