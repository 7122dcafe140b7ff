package events

import (
	"bytes"
	"cmp"
	"container/list"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// store knows which events of each origin this node has, keeps those that have not expired
// for members that lack them, and holds back what is ahead of its turn. It has no clock and
// no socket of its own. It is safe for concurrent use.
//
// Whether an event was accepted is not its to say but the journal's: what it forgets
// is at worst looked at again.
type store struct {
	counts   *counts
	maxCount int // maxHeldEvents; a test has fewer

	mu              sync.Mutex
	origins         map[wire.Origin]*originEvents
	keys            map[persist.Key]struct{} // of the events held
	byAge           list.List                // of *heldEvent, the one taken in first in front
	bytes           int                      // of the events held
	shares          map[[8]byte]*share       // of them, by the node of their origin
	hasSavedSummary bool                     // what we had before this start was kept; see restoreTally
	hasPendingWork  bool                     // tick has something to do: an event may be lacking, or wait for its turn
	lastEventAt     time.Time                // when an event was last taken in
	activity        chan struct{}            // holds a token when one was that ended newsLife without any
}

// share is what of the events held came by one node.
type share struct {
	byAge list.List // of *heldEvent
	bytes int
}

// weight is how much of all that may be held a node has, in bytes: whichever of the two
// bounds it is nearer to.
func (s *share) weight() int { return max(s.bytes, s.byAge.Len()*(maxStoredBytes/maxStoredEvents)) }

// originEvents is what is known of one origin's events.
type originEvents struct {
	next          uint32    // the lowest sequence that we lack
	above         sequences // what we have above next
	missedFrom    uint32    // below it nothing is missed: we had it in an earlier start, or were not there
	oldBelow      uint32    // below it all is from before our start
	waitFrom      uint32    // below it nothing is waited for; not less than next
	firstSeen     time.Time // when it was first heard of since our start; zero: it was not
	stored        map[uint32]*storedEvent
	waiting       []waitingEvent       // ascending; until next has passed them, or OrderWait
	unsaved       map[uint32]time.Time // when events expire that are taken in and not on disk yet, by sequence
	lastGapFilled time.Time            // when an event last came that others waited for
	missingSince  time.Time            // when the event `next` was first seen to be missing; zero: none is
	lostCount     uint64               // events that were given up, until tick reports them
	lastActive    time.Time            // when something of it was last taken in, or the last of that expires
	isIdle        bool                 // nothing is held, and nothing was heard for OriginLife
}

// baseline is what a node knows of what an origin fired before the first event that it hears.
type baseline struct {
	missedFrom    uint32 // below it nothing is missed: this node was not there
	oldBelow      uint32 // below it all is from before our start, and most of it has expired
	completeBelow uint32 // below it nothing is waited for: a member had all of it, and brought what there still is
}

type storedEvent struct {
	origin       wire.Origin
	sequence     uint32
	key          persist.Key
	raw          []byte // with its mark
	expires      time.Time
	storedAt     int64 // when it was taken in, in milliseconds since 1970
	ageElement   *list.Element
	shareElement *list.Element // the same, in its share
}

type waitingEvent struct {
	sequence uint32
	event    Event
	since    time.Time
}

const (
	// maxStoredEvents and maxHeldBytes bound what is kept for others: at 100 events a
	// second of the default life, 30,000 of them, and 600 bytes each. Beyond it goes the
	// one taken in first of a node that has more than its share, which is what there is
	// divided by the nodes that have some.
	maxStoredEvents = 32_768
	maxStoredBytes  = 32 << 20

	// maxGaps bounds the gaps of one origin that are remembered, 8 bytes each. An origin that
	// leaves more loses its own events.
	maxGaps = 1024

	// maxWaiting bounds the events of one origin that wait for others, 2 KiB each: most of them while
	// thousands from before them are brought. Members bring again what is beyond that.
	maxWaiting = 8192

	// maxRuns bounds the starts of one node that are told apart. A member can make
	// up starts of itself, and loses its own older ones by that.
	maxRuns = 8

	// OrderWait is how long an event waits for those before it, since it came or since the last of
	// them did: repair asks five times a second meanwhile.
	OrderWait = 2 * time.Second

	// PayloadOrderWait is how long an event waits for one before it whose payload is
	// still to come: ten pulls of the largest over 10 Mbit/s.
	PayloadOrderWait = 10 * time.Second

	// MissingAfter is when events that nobody has brought are given up and named: a minute
	// of asking. Events that come after that are still accepted.
	MissingAfter = time.Minute

	// minRepairAge is how old an event is before packets bring it: until then gossip may.
	minRepairAge = 100 * time.Millisecond

	// OriginLifetime is how long an origin that runs no more is remembered after its last event has expired, and
	// how long packets speak of one of which nothing is held: no event lives longer.
	OriginLifetime = time.Hour
)

func newStore(c *counts) *store {
	return &store{counts: c, maxCount: maxStoredEvents, origins: make(map[wire.Origin]*originEvents), keys: make(map[persist.Key]struct{}), shares: make(map[[8]byte]*share), activity: make(chan struct{}, 1)}
}

// isQuiet reports whether newsLife has passed without an event.
func (s *store) isQuiet(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return now.Sub(s.lastEventAt) >= quietAfter
}

// touchLocked notes that something of an origin is taken in.
func (s *store) touchLocked(o *originEvents, now time.Time) {
	if now.Sub(s.lastEventAt) >= quietAfter {
		select {
		case s.activity <- struct{}{}:
		default: // one token is enough
		}
	}
	s.lastEventAt, o.isIdle = now, false
	if now.After(o.lastActive) {
		o.lastActive = now
	}
}

// originLocked finds an origin, or makes room for a new one.
func (s *store) originLocked(origin wire.Origin, before baseline, now time.Time) *originEvents {
	if o := s.origins[origin]; o != nil {
		return o
	}
	var oldest wire.Origin
	starts := 0
	for other, o := range s.origins {
		if other.Node != origin.Node {
			continue
		}
		if starts == 0 || o.lastActive.Before(s.origins[oldest].lastActive) {
			oldest = other
		}
		starts++
	}
	if starts >= maxRuns {
		s.dropLocked(oldest)
	}
	o := &originEvents{next: 1, missedFrom: before.missedFrom, waitFrom: 1, stored: make(map[uint32]*storedEvent), unsaved: make(map[uint32]time.Time), lastActive: now}
	s.origins[origin] = o
	return o
}

// add takes in an event whose mark was verified, and returns what should be handed on now,
// in order. One that is not wanted takes its place in the order, and is neither handed on
// nor kept for others. fresh is false if this very event is held, under any mark.
func (s *store) add(m wire.OriginEvent, raw []byte, event Event, wanted bool, before baseline, now time.Time) (ready []Event, fresh bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.originLocked(m.Origin, before, now)
	if o.firstSeen.IsZero() {
		o.firstSeen, o.oldBelow = now, before.oldBelow
		o.stopWaitingLocked(before.completeBelow)
	}
	s.touchLocked(o, now)
	key := event.Key()
	_, known := s.keys[key]
	var alone []Event
	if wanted {
		alone = []Event{event}
		o.unsaved[m.Sequence] = event.Expires
	}
	if held := o.stored[m.Sequence]; held != nil && !bytes.Equal(held.raw[wire.OriginSignatureSize:], m.Event) {
		// One sequence, two events. A client signed both, so both are delivered; the
		// second is not passed on as that sequence.
		s.counts.forked.Add(1)
		return alone, !known
	}
	at, waits := slices.BinarySearchFunc(o.waiting, m.Sequence, func(w waitingEvent, sequence uint32) int { return cmp.Compare(w.sequence, sequence) })
	if waits {
		return nil, !known
	}
	if o.has(m.Sequence) {
		// Late, or given up before. The journal says whether it is a copy.
		if wanted && !known {
			s.storeLocked(o, m, key, raw, event.Expires)
		}
		return alone, !known
	}
	if at == 0 && len(o.waiting) > 0 {
		o.lastGapFilled = now
	}
	s.addSequenceLocked(o, m.Sequence)
	if o.missingSince.IsZero() && o.hasGap() { // an event before this one is missing: its packet was lost, or is late
		o.missingSince = now
	}
	if wanted && !known {
		s.storeLocked(o, m, key, raw, event.Expires)
	}
	if known && event.needsPayload { // it waits under one mark, however many there are
		delete(o.unsaved, m.Sequence)
	} else if wanted {
		o.waiting = slices.Insert(o.waiting, at, waitingEvent{m.Sequence, event, now})
	}
	if o.stopWaitingForOld(now); m.Sequence >= o.waitFrom { // something before it is lacking, and thousands may wait for that
		s.hasPendingWork = true
		return nil, !known
	}
	return s.takeReadyLocked(o, now), !known
}

// markSaved notes that an event of a member is on disk.
func (s *store) markSaved(m wire.OriginSequence) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o := s.origins[m.Origin]; o != nil {
		delete(o.unsaved, m.Sequence)
	}
}

// addOwn takes in an event of our own origin, the next in order.
func (s *store) addOwn(m wire.OriginSequence, key persist.Key, raw []byte, expires, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.originLocked(m.Origin, baseline{}, now)
	s.touchLocked(o, now)
	o.next = m.Sequence + 1
	o.stopWaitingLocked(o.next)
	if _, known := s.keys[key]; !known {
		s.storeLocked(o, wire.OriginEvent{OriginSequence: m}, key, raw, expires)
	}
}

// restoreEvent takes in an event that was accepted before this start, for members that lack it unless it has expired. Events
// that are missing before it are asked for and not waited for. They count as missed if restoreTally was called before.
func (s *store) restoreEvent(m wire.OriginEvent, key persist.Key, raw []byte, expires, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.restoreOriginLocked(m.Origin, m.Sequence, expires)
	if !s.hasSavedSummary {
		o.missedFrom = max(o.missedFrom, m.Sequence)
	}
	s.addSequenceLocked(o, m.Sequence)
	s.hasPendingWork = s.hasPendingWork || o.hasGap()
	if _, known := s.keys[key]; !known && now.Before(expires) {
		s.storeLocked(o, m, key, raw, expires)
	}
}

// restoreSummary takes up what this node had at a time before this start.
func (s *store) restoreSummary(t wire.Summary, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hasSavedSummary = true
	for _, e := range t.Entries {
		o := s.restoreOriginLocked(e.Origin, e.Next, at)
		o.missedFrom = e.Next
		if e.Next > o.next {
			o.next = e.Next
			o.above.forgetBelow(e.Next)
		}
		for ahead := uint32(1); ahead < 64 && ahead <= math.MaxUint32-e.Next; ahead++ {
			if e.Bitmap>>ahead&1 == 1 {
				s.addSequenceLocked(o, e.Next+ahead)
			}
		}
		s.advanceLocked(o)
	}
}

// restoreOriginLocked returns an origin of which something was taken in before this start: what was fired before
// a sequence, and heard at that time.
func (s *store) restoreOriginLocked(origin wire.Origin, sequence uint32, heard time.Time) *originEvents {
	o := s.originLocked(origin, baseline{}, heard)
	if heard.After(o.lastActive) {
		o.lastActive = heard
	}
	o.stopWaitingLocked(sequence)
	return o
}

// has reports whether a sequence was taken in or given up.
func (o *originEvents) has(sequence uint32) bool { return sequence < o.next || o.above.has(sequence) }

// hasGap reports whether something is there behind a sequence that is not.
func (o *originEvents) hasGap() bool { return len(o.above) > 0 && o.above[0].first > o.next }

// addSequenceLocked notes that a sequence is there, and gives up the lowest gaps if there are too many.
func (s *store) addSequenceLocked(o *originEvents, sequence uint32) {
	if o.has(sequence) {
		return
	}
	o.above.add(sequence)
	for s.advanceLocked(o); len(o.above) > maxGaps; s.hasPendingWork = true {
		s.skipGapLocked(o)
	}
}

// advanceLocked moves next over all that follows and is there.
func (s *store) advanceLocked(o *originEvents) {
	if next := o.above.firstMissing(o.next); next > o.next {
		o.next, o.missingSince = next, time.Time{} // another gap has its own time
		o.above.forgetBelow(next)
	}
	o.stopWaitingLocked(o.next)
}

// skipGapLocked moves next over the first gap. The events that were expected there are lost.
func (s *store) skipGapLocked(o *originEvents) {
	to := o.above[0].first
	if from := max(o.next, o.missedFrom); to > from {
		o.lostCount += uint64(to - from)
		s.counts.missing.Add(uint64(to - from))
	}
	o.next, o.missingSince = to, time.Time{}
	s.advanceLocked(o)
}

// stopWaitingLocked ends the wait for what is below the given sequence, and for all that
// follows and is there.
func (o *originEvents) stopWaitingLocked(to uint32) {
	o.waitFrom = o.above.firstMissing(max(o.waitFrom, o.next, to))
}

// stopWaitingForOld ends the wait for what an origin fired before our start, if nobody has brought it by
// now. It is asked for, but most of it has expired, and every event would wait until it is given
// up.
func (o *originEvents) stopWaitingForOld(now time.Time) {
	if o.waitFrom < o.oldBelow && now.Sub(o.firstSeen) >= OrderWait && now.Sub(o.lastGapFilled) >= OrderWait {
		o.stopWaitingLocked(o.oldBelow)
	}
}

// takeReadyLocked takes out what need not wait any longer: all before its turn, all up to the last one that waited for
// OrderWait, and the first ones if too many wait. An event whose payload has not come yet stays, and holds up the
// events behind it for PayloadOrderWait.
func (s *store) takeReadyLocked(o *originEvents, now time.Time) []Event {
	o.stopWaitingForOld(now)
	count := 0
	for i, w := range o.waiting {
		if w.event.needsPayload && now.Sub(w.since) < PayloadOrderWait {
			break
		} else if w.event.needsPayload {
			continue
		}
		if w.sequence < o.waitFrom {
			count = i + 1
		} else if now.Sub(w.since) >= OrderWait && now.Sub(o.lastGapFilled) >= OrderWait || len(o.waiting)-i > maxWaiting {
			s.counts.unordered.Add(uint64(i + 1 - count))
			count = i + 1
		}
	}
	var ready []Event
	var lacking []waitingEvent
	for _, w := range o.waiting[:count] {
		if w.event.needsPayload {
			lacking = append(lacking, w)
		} else {
			ready = append(ready, w.event)
		}
	}
	o.waiting = slices.Replace(o.waiting, 0, count, lacking...)
	s.hasPendingWork = s.hasPendingWork || o.hasGap() || len(o.waiting) > 0
	return ready
}

// completePayload says that the payload of an event is there, and returns what is now to be
// handed on. waited is false if the event has no turn to wait for.
func (s *store) completePayload(key persist.Key, now time.Time) (ready []Event, waited bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range s.origins { // two may have marked it
		for i := range o.waiting {
			if w := &o.waiting[i]; w.event.needsPayload && w.event.Key() == key {
				w.event.needsPayload, waited = false, true
			}
		}
		ready = append(ready, s.takeReadyLocked(o, now)...)
	}
	return ready, waited
}

func (s *store) storeLocked(o *originEvents, m wire.OriginEvent, key persist.Key, raw []byte, expires time.Time) {
	if o.stored[m.Sequence] != nil {
		return
	}
	h := &storedEvent{origin: m.Origin, sequence: m.Sequence, key: key, raw: bytes.Clone(raw), expires: expires, storedAt: s.lastEventAt.UnixMilli()}
	if expires.After(o.lastActive) {
		o.lastActive = expires
	}
	h.ageElement = s.byAge.PushBack(h)
	o.stored[m.Sequence] = h
	s.keys[key] = struct{}{}
	s.bytes += len(h.raw)
	own := s.shares[m.Origin.Node]
	if own == nil {
		own = new(share)
		s.shares[m.Origin.Node] = own
	}
	h.shareElement = own.byAge.PushBack(h)
	own.bytes += len(h.raw)
	for s.byAge.Len() > s.maxCount || s.bytes > maxStoredBytes {
		s.releaseLocked(s.shareToEvictLocked(own).byAge.Front().Value.(*storedEvent))
	}
}

// shareToEvictLocked is a share that is not below the average: this one if it is not, which in a
// flood costs nothing to find out, or the heaviest.
//
// Threat C10: a member that floods loses events of its own, and nobody else's.
func (s *store) shareToEvictLocked(own *share) *share {
	if own.weight() > maxStoredBytes/len(s.shares) {
		return own
	}
	for _, other := range s.shares {
		if other.weight() > own.weight() {
			own = other
		}
	}
	return own
}

func (s *store) releaseLocked(h *storedEvent) {
	s.byAge.Remove(h.ageElement)
	s.bytes -= len(h.raw)
	own := s.shares[h.origin.Node]
	own.byAge.Remove(h.shareElement)
	if own.bytes -= len(h.raw); own.byAge.Len() == 0 {
		delete(s.shares, h.origin.Node)
	}
	delete(s.keys, h.key)
	if o := s.origins[h.origin]; o != nil {
		delete(o.stored, h.sequence)
	}
}

func (s *store) dropLocked(origin wire.Origin) {
	o := s.origins[origin]
	for _, h := range o.stored {
		s.releaseLocked(h)
	}
	// Events that wait for their turn are not delivered then: a node with eight starts at a
	// time makes them up.
	delete(s.origins, origin)
}

// lostEvents is what nobody brought in time.
type lostEvents struct {
	origin wire.Origin
	count  uint64
}

// needsTick reports whether tick has something to do.
func (s *store) needsTick() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hasPendingWork
}

// tick gives up what nobody brings, and returns what has waited for long enough.
func (s *store) tick(now time.Time) (ready []Event, lost []lostEvents) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hasPendingWork = false
	for origin, o := range s.origins {
		if !o.missingSince.IsZero() && now.Sub(o.missingSince) >= MissingAfter {
			s.skipGapLocked(o)
		}
		if o.lostCount > 0 {
			lost = append(lost, lostEvents{origin, o.lostCount})
			o.lostCount = 0
		}
		if o.missingSince.IsZero() && o.hasGap() {
			o.missingSince = now
		}
		o.waiting = slices.DeleteFunc(o.waiting, func(w waitingEvent) bool { return w.event.needsPayload && !now.Before(w.event.Expires) })
		ready = append(ready, s.takeReadyLocked(o, now)...)
	}
	return ready, lost
}

// expire drops what is held and has expired, and forgets the origins of which nothing is
// held and that run no more. It looks at all of them.
func (s *store) expire(runs func(wire.Origin) bool, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := s.byAge.Front(); e != nil; {
		h := e.Value.(*storedEvent)
		e = e.Next()
		if !now.Before(h.expires) {
			s.releaseLocked(h)
		}
	}
	for origin, o := range s.origins {
		maps.DeleteFunc(o.unsaved, func(_ uint32, expires time.Time) bool { return !now.Before(expires) })
		if len(o.stored) > 0 || len(o.waiting) > 0 || now.Sub(o.lastActive) <= OriginLifetime {
			continue
		}
		if !runs(origin) {
			delete(s.origins, origin)
		} else if !o.isIdle && len(o.above) == 0 { // its next event is the one after its last, whenever that comes
			o.isIdle = true
		}
	}
}

// shrink gives up the room that maps and lists once needed: by themselves they keep it.
func (s *store) shrink() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys = maps.Collect(maps.All(s.keys))
	for _, o := range s.origins {
		if !o.isIdle {
			o.stored, o.above = maps.Collect(maps.All(o.stored)), slices.Clone(o.above)
			o.waiting = slices.Clone(o.waiting)
			o.unsaved = maps.Collect(maps.All(o.unsaved))
		}
	}
}

// originWithMissing returns an origin with missing events, and since when the first of them is missing. The time is zero
// if there is no such origin.
func (s *store) originWithMissing() (wire.Origin, time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for origin, o := range s.origins { // in random order
		if !o.missingSince.IsZero() {
			return origin, o.missingSince
		}
	}
	return wire.Origin{}, time.Time{}
}

// isWaitListFull reports whether an event would have to wait behind more than may wait.
func (s *store) isWaitListFull(m wire.OriginSequence) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.origins[m.Origin]
	return o != nil && len(o.waiting) >= maxWaiting && m.Sequence > o.waiting[len(o.waiting)-1].sequence
}

// lacksSequence reports whether a sequence was not taken in and would be missed, and whether its origin is known.
func (s *store) lacksSequence(m wire.OriginSequence) (lacking, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.origins[m.Origin]
	return o == nil || m.Sequence >= o.missedFrom && !o.has(m.Sequence), o != nil
}

// historySummary is a tally of the nodes from one hint to another that is without gaps from before we were there.
func (s *store) historySummary(first, last [8]byte) wire.Summary {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := wire.Summary{From: first, To: last}
	for _, origin := range slices.SortedFunc(maps.Keys(s.origins), wire.CompareOrigins) {
		if bytes.Compare(origin.Node[:], first[:]) < 0 || bytes.Compare(origin.Node[:], last[:]) > 0 {
			continue
		}
		if len(t.Entries) == wire.MaxFullSummaryEntries {
			t.To = t.Entries[len(t.Entries)-1].Node // more of that one are known to the journal
			break
		}
		t.Entries = append(t.Entries, s.origins[origin].entryFrom(origin, s.origins[origin].missedFrom))
	}
	return t
}

// packetSummaries says what we have, of all origins that are not idle: of the others there is
// nothing to be had.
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
		t := wire.Summary{From: from}
		n := min(len(order), wire.MaxSummaryEntries)
		// One node's starts, eight at most, are not torn apart.
		for n < len(order) && order[n-1].Node == order[n].Node {
			n--
		}
		for _, origin := range order[:n] {
			t.Entries = append(t.Entries, s.origins[origin].entry(origin))
		}
		order = order[n:]
		if len(order) == 0 {
			t.To = [8]byte(bytes.Repeat([]byte{0xff}, 8))
			return append(all, t)
		}
		t.To = t.Entries[n-1].Node
		all = append(all, t)
		// The next one begins where this one ends: between them nothing is left out.
		binary.BigEndian.PutUint64(from[:], binary.BigEndian.Uint64(t.To[:])+1)
	}
}

// fullSummary says what we have, in one tally.
func (s *store) fullSummary() wire.Summary { return s.buildSummary((*originEvents).entry) }

// savedSummary says what is also on disk, in one tally: a crash loses the rest.
func (s *store) savedSummary() wire.Summary { return s.buildSummary((*originEvents).savedEntry) }

// buildSummary puts the entries of all origins into one tally. Of more origins than that can hold those with
// the highest hints are left out of its range.
func (s *store) buildSummary(entry func(*originEvents, wire.Origin) wire.SummaryEntry) wire.Summary {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := wire.Summary{To: [8]byte(bytes.Repeat([]byte{0xff}, 8))}
	order := slices.SortedFunc(maps.Keys(s.origins), wire.CompareOrigins)
	if n := wire.MaxFullSummaryEntries; len(order) > n {
		for order[n-1].Node == order[n].Node { // eight at most
			n--
		}
		order, t.To = order[:n], order[n-1].Node
	}
	for _, origin := range order {
		t.Entries = append(t.Entries, entry(s.origins[origin], origin))
	}
	return t
}

func (o *originEvents) entry(origin wire.Origin) wire.SummaryEntry {
	return o.entryFrom(origin, o.next)
}

// entryFrom is entry as if all before a sequence were there.
func (o *originEvents) entryFrom(origin wire.Origin, from uint32) wire.SummaryEntry {
	e := wire.SummaryEntry{Origin: origin, Next: o.above.firstMissing(max(o.next, from))}
	for _, there := range o.above[o.above.findSpan(e.Next):] {
		for ahead := max(1, there.first-e.Next); ahead < 64 && ahead <= there.last-e.Next; ahead++ {
			e.Bitmap |= 1 << ahead
		}
	}
	return e
}

// savedEntry is entry without the events that are not on disk yet. Of those behind the first of them it has 63: the next
// start finds the others in the event log.
func (o *originEvents) savedEntry(origin wire.Origin) wire.SummaryEntry {
	e := o.entry(origin)
	for sequence := range o.unsaved {
		e.Next = min(e.Next, sequence)
	}
	e.Bitmap = 0
	for ahead := uint32(1); ahead < 64 && ahead <= math.MaxUint32-e.Next; ahead++ {
		if _, unsaved := o.unsaved[e.Next+ahead]; !unsaved && o.has(e.Next+ahead) {
			e.Bitmap |= 1 << ahead
		}
	}
	return e
}

// eventsLackedBy returns what a member lacks by its tally and this node has had for so long: at most so many bytes, oldest
// first. It also reports whether we lack something that it has.
func (s *store) eventsLackedBy(t wire.Summary, most int, age time.Duration, now time.Time) (items [][]byte, lacking bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lacking = slices.ContainsFunc(t.Entries, s.lacksLocked)
	theirs := make(map[wire.Origin]wire.SummaryEntry, len(t.Entries))
	for _, e := range t.Entries {
		theirs[e.Origin] = e
	}
	for origin, o := range s.origins {
		if bytes.Compare(origin.Node[:], t.From[:]) < 0 || bytes.Compare(origin.Node[:], t.To[:]) > 0 || len(o.stored) == 0 {
			continue
		}
		e, known := theirs[origin]
		if known && e.Next >= o.next && len(o.above) == 0 {
			continue
		}
		for _, sequence := range slices.Sorted(maps.Keys(o.stored)) {
			if known && e.Has(sequence) {
				continue
			}
			held := o.stored[sequence]
			if !now.Before(held.expires) || now.UnixMilli()-held.storedAt < age.Milliseconds() {
				continue
			}
			if most -= len(held.raw); most < 0 {
				return items, lacking
			}
			items = append(items, held.raw)
		}
	}
	return items, lacking
}

// lacks reports whether we lack something that a member has by its tally.
func (s *store) lacks(t wire.Summary) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(t.Entries, s.lacksLocked)
}

func (s *store) lacksLocked(e wire.SummaryEntry) bool {
	o := s.origins[e.Origin]
	if o == nil {
		return e.Next > 1 || e.Bitmap != 0
	}
	if o.next < e.Next {
		return true
	}
	for ahead := uint32(1); ahead < 64; ahead++ {
		if e.Bitmap>>ahead&1 == 1 && !o.has(e.Next+ahead) {
			return true
		}
	}
	return false
}
