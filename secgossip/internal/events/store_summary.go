package events

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// This file builds summaries of the store, and compares the store with the summary of a member.

// isInRange reports whether an origin is in the range of nodes that a summary covers. The range consists of key
// hints (short identifiers of node keys).
func isInRange(origin wire.Origin, t wire.Summary) bool {
	return bytes.Compare(origin.Node[:], t.FirstOrigin[:]) >= 0 && bytes.Compare(origin.Node[:], t.LastOrigin[:]) <= 0
}

// historySummary returns the summary for a history request, for the origins whose key hints are between first and
// last. It hides the gaps from before the first run of this node. atStart is the result of origins.sequencesAtStart.
func (s *store) historySummary(first, last [8]byte, atStart map[wire.Origin]uint32) wire.Summary {
	return s.buildSummary(first, last, func(o *originEvents, origin wire.Origin) wire.SummaryEntry {
		return o.entryFrom(origin, min(o.missedFrom, atStart[origin]))
	})
}

// packetSummaries returns a summary of the store, split into parts that each fit in a packet. It omits idle
// origins, because they have no events to repair.
func (s *store) packetSummaries() []wire.Summary {
	s.mu.Lock()
	defer s.mu.Unlock()
	var order []wire.Origin
	for origin, o := range s.origins {
		if !o.isIdle {
			order = append(order, origin)
		}
	}
	slices.SortFunc(order, wire.CompareOrigins)
	var all []wire.Summary
	from := [8]byte{}
	for {
		t := wire.Summary{FirstOrigin: from}
		n := min(len(order), wire.MaxForwardedSummaryEntries)
		// Keep all runs of one node in the same summary.
		for n < len(order) && order[n-1].Node == order[n].Node {
			n--
		}
		for _, origin := range order[:n] {
			t.Entries = append(t.Entries, s.origins[origin].entry(origin))
		}
		order = order[n:]
		if len(order) == 0 {
			t.LastOrigin = fullHintRange[1]
			return append(all, t)
		}
		t.LastOrigin = t.Entries[n-1].Node
		all = append(all, t)
		// Start the next range directly after this range, so that every hint is covered.
		binary.BigEndian.PutUint64(from[:], binary.BigEndian.Uint64(t.LastOrigin[:])+1)
	}
}

// fullSummary returns one summary of all origins.
func (s *store) fullSummary() wire.Summary {
	return s.buildSummary(fullHintRange[0], fullHintRange[1], (*originEvents).entry)
}

// savedSummary returns one summary of the events that are on disk, because a crash loses the others.
func (s *store) savedSummary() wire.Summary {
	return s.buildSummary(fullHintRange[0], fullHintRange[1], (*originEvents).savedEntry)
}

// buildSummary returns one summary with an entry for each origin whose key hint is between first and last. If there
// are too many origins, it narrows the range and omits the highest hints.
func (s *store) buildSummary(
	first, last [8]byte, entry func(*originEvents, wire.Origin) wire.SummaryEntry,
) wire.Summary {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := wire.Summary{FirstOrigin: first, LastOrigin: last}
	order := slices.SortedFunc(maps.Keys(s.origins), wire.CompareOrigins)
	order = slices.DeleteFunc(order, func(origin wire.Origin) bool { return !isInRange(origin, t) })
	if n := wire.MaxFullSummaryEntries; len(order) > n {
		for order[n-1].Node == order[n].Node { // keep all runs of one node together
			n--
		}
		order, t.LastOrigin = order[:n], order[n-1].Node
	}
	for _, origin := range order {
		t.Entries = append(t.Entries, entry(s.origins[origin], origin))
	}
	return t
}

func (o *originEvents) entry(origin wire.Origin) wire.SummaryEntry {
	return o.entryFrom(origin, o.nextSequence)
}

// entryFrom returns the summary entry of an origin as if all events below from had been received.
func (o *originEvents) entryFrom(origin wire.Origin, from uint32) wire.SummaryEntry {
	e := wire.SummaryEntry{Origin: origin, NextSequence: o.laterSequences.firstMissing(max(o.nextSequence, from))}
	for _, there := range o.laterSequences[o.laterSequences.findSpan(e.NextSequence):] {
		for ahead := max(1, there.firstSequence-e.NextSequence); ahead < 64 &&
			ahead <= there.lastSequence-e.NextSequence; ahead++ {
			e.Bitmap |= 1 << ahead
		}
	}
	return e
}

// savedEntry returns the summary entry of an origin without the events that are not on disk yet. The entry
// covers only 63 numbers after the first unsaved event. The next run finds the others in the event log.
func (o *originEvents) savedEntry(origin wire.Origin) wire.SummaryEntry {
	e := o.entry(origin)
	for sequence := range o.unsavedExpiries {
		e.NextSequence = min(e.NextSequence, sequence)
	}
	e.Bitmap = 0
	for ahead := uint32(1); ahead < 64 && ahead <= math.MaxUint32-e.NextSequence; ahead++ {
		if _, unsaved := o.unsavedExpiries[e.NextSequence+ahead]; !unsaved && o.hasSequence(e.NextSequence+ahead) {
			e.Bitmap |= 1 << ahead
		}
	}
	return e
}

// eventsLackedBy returns the stored events that are missing from a member's summary and are at least age old. The
// events fit the given limit in bytes, and are in sequence order for each origin. The origin with the oldest missing
// event comes first. lacking reports whether the member has events that this node lacks.
//
// Threat C10: isShared returns false for a former host, whose record members no longer send. A member without that
// record drops the events of that origin, and lacks them in each summary. So these events come last. If a current host
// has signed the same event, the former host's copy is sent only to fill a gap.
func (s *store) eventsLackedBy(
	t wire.Summary, limit int, age time.Duration, now time.Time, isShared func(node [8]byte) bool,
) (items [][]byte, lacking bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lacking = slices.ContainsFunc(t.Entries, s.lacksListedEventLocked)
	peerEntries := make(map[wire.Origin]wire.SummaryEntry, len(t.Entries))
	for _, e := range t.Entries {
		peerEntries[e.Origin] = e
	}
	var ofCurrentHosts, ofFormerHosts [][]*storedEvent
	for origin, o := range s.origins {
		if !isInRange(origin, t) || len(o.bySequence) == 0 {
			continue
		}
		e, known := peerEntries[origin]
		if known && e.NextSequence >= o.nextSequence && len(o.laterSequences) == 0 {
			continue
		}
		var missing []*storedEvent
		for sequence, stored := range o.bySequence {
			storedFor := max(0, now.UnixMilli()-stored.storedAt) // the clock may have been set back
			isSendable := now.Before(stored.expiresAt) && storedFor >= age.Milliseconds()
			// No summary can list the highest number, so that event would be sent again and again.
			if isSendable && !(known && e.Has(sequence)) && sequence != math.MaxUint32 {
				missing = append(missing, stored)
			}
		}
		slices.SortFunc(missing, func(a, b *storedEvent) int { return cmp.Compare(a.sequence, b.sequence) })
		if isShared(origin.Node) {
			ofCurrentHosts = append(ofCurrentHosts, missing)
			continue
		}
		if hasGap := e.Bitmap != 0; !hasGap {
			isCopy := func(stored *storedEvent) bool { return slices.ContainsFunc(s.keys[stored.key], isShared) }
			missing = slices.DeleteFunc(missing, isCopy)
		}
		ofFormerHosts = append(ofFormerHosts, missing)
	}
	for _, stored := range append(joinByAge(ofCurrentHosts), joinByAge(ofFormerHosts)...) {
		limit -= len(stored.raw)
		if limit < 0 {
			break
		}
		items = append(items, stored.raw)
	}
	return items, lacking
}

// joinByAge concatenates the events of several origins. The origin whose first event is the oldest comes first.
func joinByAge(byOrigin [][]*storedEvent) []*storedEvent {
	byOrigin = slices.DeleteFunc(byOrigin, func(events []*storedEvent) bool { return len(events) == 0 })
	slices.SortFunc(byOrigin, func(a, b []*storedEvent) int { return cmp.Compare(a[0].storedAt, b[0].storedAt) })
	return slices.Concat(byOrigin...)
}

// lacksEvents reports whether a member's summary lists an event that this node does not have.
func (s *store) lacksEvents(t wire.Summary) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(t.Entries, s.lacksListedEventLocked)
}

func (s *store) lacksListedEventLocked(e wire.SummaryEntry) bool {
	o := s.origins[e.Origin]
	if o == nil {
		return e.NextSequence > 1 || e.Bitmap != 0
	}
	if o.nextSequence < e.NextSequence {
		return true
	}
	for ahead := uint32(1); ahead < 64; ahead++ {
		if e.Bitmap>>ahead&1 == 1 && !o.hasSequence(e.NextSequence+ahead) {
			return true
		}
	}
	return false
}
