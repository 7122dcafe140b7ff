package events

import (
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

// This file decides whether an event is a duplicate. Every event from a client or a member passes checkDuplicates
// before the node stores or delivers it. Bus.verifiedEvents and the store also recognize copies of recent events,
// but they only save work.

// checkDuplicates looks up a batch of events in the journal. fresh is false for a duplicate: an event whose key is
// in the journal, or earlier in the batch. It is also false for an expired event that may have been in the journal.
// The caller must hold acceptMu until it has added entries to the journal.
func (b *Bus) checkDuplicates(group []arrival) (entries []persist.Entry, fresh []bool, err error) {
	for _, a := range group {
		entries = append(entries, persist.Entry{Key: a.event.Key(), ExpiresAt: a.event.Expires})
	}
	fresh, err = b.journal.CheckFresh(entries, b.config.Now())
	if err != nil {
		return nil, nil, err
	}
	// Threat C05: a member can make its copy of an event wait until the journal has forgotten that event. This check
	// follows CheckFresh, because the journal may forget at any moment.
	for i, a := range group {
		isFromMember := a.resultCh == nil
		if fresh[i] && isFromMember && b.journal.MayHaveForgotten(a.event.Expires, b.config.Now()) {
			fresh[i] = false
			if !a.event.isRelayOnly {
				b.recordMissed(a.event) // it may also be the first copy
			}
		}
	}
	return entries, fresh, nil
}

// isStale reports whether an event is older than the journal, so that this node may have accepted it before.
// It is always false if Config.Replay is set.
//
// Threat C05: a node that has lost its journal rejects events that were issued before its new journal began.
// For gossip, it allows a clock skew of pki.Tolerance. Only events of that period can run twice. Repair gets
// no tolerance, because it routinely sends old events.
func (b *Bus) isStale(event Event, repaired bool) bool {
	tolerance := pki.Tolerance
	if repaired {
		tolerance = 0
	}
	return !b.config.Replay && event.Issued.Before(b.journal.StartTime(b.config.Now()).Add(-tolerance))
}
