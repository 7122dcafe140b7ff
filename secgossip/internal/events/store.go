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
	counts *counts
	most   int // maxHeldEvents; a test has fewer

	mu      sync.Mutex
	origins map[wire.Origin]*originEvents
	keys    map[persist.Key]struct{} // of the events held
	ages    list.List                // of *heldEvent, the one taken in first in front
	bytes   int                      // of the events held
	shares  map[[8]byte]*share       // of them, by the node of their origin
	kept    bool                     // what we had before this start was kept; see restoreTally
	open    bool                     // tick has something to do: an event may be lacking, or wait for its turn
	heard   time.Time                // when an event was last taken in
	news    chan struct{}            // holds a token when one was that ended newsLife without any
}

// share is what of the events held came by one node.
type share struct {
	ages  list.List // of *heldEvent
	bytes int
}

// weight is how much of all that may be held a node has, in bytes: whichever of the two
// bounds it is nearer to.
func (s *share) weight() int { return max(s.bytes, s.ages.Len()*(maxHeldBytes/maxHeldEvents)) }

// originEvents is what is known of one origin's events.
type originEvents struct {
	next         uint32    // the lowest sequence that we lack
	above        sequences // what we have above next
	quiet        uint32    // below it nothing is missed: we had it in an earlier start, or were not there
	old          uint32    // below it all is from before our start
	turn         uint32    // below it nothing is waited for; not less than next
	begun        time.Time // when it was first heard of since our start; zero: it was not
	held         map[uint32]*heldEvent
	waiting      []waitingEvent       // ascending; until next has passed them, or OrderWait
	unsaved      map[uint32]time.Time // when events expire that are taken in and not on disk yet, by sequence
	filled       time.Time            // when an event last came that others waited for
	missingSince time.Time            // when the event `next` was first seen to be missing; zero: none is
	lost         uint64               // events that were given up, until tick reports them
	heard        time.Time            // when something of it was last taken in, or the last of that expires
	idle         bool                 // nothing is held, and nothing was heard for OriginLife
}

// past is what a node knows of what an origin fired before the first event that it hears.
type past struct {
	quiet    uint32 // below it nothing is missed: this node was not there
	old      uint32 // below it all is from before our start, and most of it has expired
	complete uint32 // below it nothing is waited for: a member had all of it, and brought what there still is
}

type heldEvent struct {
	origin   wire.Origin
	sequence uint32
	key      persist.Key
	raw      []byte // with its mark
	expires  time.Time
	since    int64 // when it was taken in, in milliseconds since 1970
	age      *list.Element
	own      *list.Element // the same, in its share
}

type waitingEvent struct {
	sequence uint32
	event    Event
	since    time.Time
}

const (
	// maxHeldEvents and maxHeldBytes bound what is kept for others: at 100 events a
	// second of the default life, 30,000 of them, and 600 bytes each. Beyond it goes the
	// one taken in first of a node that has more than its share, which is what there is
	// divided by the nodes that have some.
	maxHeldEvents = 32_768
	maxHeldBytes  = 32 << 20

	// maxGaps bounds the gaps of one origin that are remembered, 8 bytes each. An origin that
	// leaves more loses its own events.
	maxGaps = 1024

	// maxWaiting bounds the events of one origin that wait for others, 2 KiB each: most of them while
	// thousands from before them are brought. Members bring again what is beyond that.
	maxWaiting = 8192

	// maxStarts bounds the starts of one node that are told apart. A member can make
	// up starts of itself, and loses its own older ones by that.
	maxStarts = 8

	// OrderWait is how long an event waits for those before it, since it came or since the last of
	// them did: repair asks five times a second meanwhile.
	OrderWait = 2 * time.Second

	// PayloadOrderWait is how long an event waits for one before it whose payload is
	// still to come: ten pulls of the largest over 10 Mbit/s.
	PayloadOrderWait = 10 * time.Second

	// MissingAfter is when events that nobody has brought are given up and named: a minute
	// of asking. Events that come after that are still accepted.
	MissingAfter = time.Minute

	// onTheWay is how old an event is before packets bring it: until then gossip may.
	onTheWay = 100 * time.Millisecond

	// OriginLife is how long an origin that runs no more is remembered after its last event has expired, and
	// how long packets speak of one of which nothing is held: no event lives longer.
	OriginLife = time.Hour
)

func newStore(c *counts) *store {
	return &store{counts: c, most: maxHeldEvents, origins: make(map[wire.Origin]*originEvents), keys: make(map[persist.Key]struct{}), shares: make(map[[8]byte]*share), news: make(chan struct{}, 1)}
}

// quiet reports whether newsLife has passed without an event.
func (s *store) quiet(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return now.Sub(s.heard) >= newsLife
}

// hearLocked notes that something of an origin is taken in.
func (s *store) hearLocked(o *originEvents, now time.Time) {
	if now.Sub(s.heard) >= newsLife {
		select {
		case s.news <- struct{}{}:
		default: // one token is enough
		}
	}
	s.heard, o.idle = now, false
	if now.After(o.heard) {
		o.heard = now
	}
}

// ofLocked finds an origin, or makes room for a new one.
func (s *store) ofLocked(origin wire.Origin, before past, now time.Time) *originEvents {
	if o := s.origins[origin]; o != nil {
		return o
	}
	var oldest wire.Origin
	starts := 0
	for other, o := range s.origins {
		if other.Node != origin.Node {
			continue
		}
		if starts == 0 || o.heard.Before(s.origins[oldest].heard) {
			oldest = other
		}
		starts++
	}
	if starts >= maxStarts {
		s.dropLocked(oldest)
	}
	o := &originEvents{next: 1, quiet: before.quiet, turn: 1, held: make(map[uint32]*heldEvent), unsaved: make(map[uint32]time.Time), heard: now}
	s.origins[origin] = o
	return o
}

// add takes in an event whose mark was verified, and returns what should be handed on now,
// in order. One that is not wanted takes its place in the order, and is neither handed on
// nor kept for others. fresh is false if this very event is held, under any mark.
func (s *store) add(m wire.MarkedEvent, raw []byte, event Event, wanted bool, before past, now time.Time) (ready []Event, fresh bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.ofLocked(m.Origin, before, now)
	if o.begun.IsZero() {
		o.begun, o.old = now, before.old
		o.passLocked(before.complete)
	}
	s.hearLocked(o, now)
	key := event.Key()
	_, known := s.keys[key]
	var alone []Event
	if wanted {
		alone = []Event{event}
		o.unsaved[m.Sequence] = event.Expires
	}
	if held := o.held[m.Sequence]; held != nil && !bytes.Equal(held.raw[wire.MarkSize:], m.Event) {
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
			s.holdLocked(o, m, key, raw, event.Expires)
		}
		return alone, !known
	}
	if at == 0 && len(o.waiting) > 0 {
		o.filled = now
	}
	s.noteLocked(o, m.Sequence)
	if o.missingSince.IsZero() && o.lacks() { // an event before this one is missing: its packet was lost, or is late
		o.missingSince = now
	}
	if wanted && !known {
		s.holdLocked(o, m, key, raw, event.Expires)
	}
	if known && event.lacking { // it waits under one mark, however many there are
		delete(o.unsaved, m.Sequence)
	} else if wanted {
		o.waiting = slices.Insert(o.waiting, at, waitingEvent{m.Sequence, event, now})
	}
	if o.passOld(now); m.Sequence >= o.turn { // something before it is lacking, and thousands may wait for that
		s.open = true
		return nil, !known
	}
	return s.readyLocked(o, now), !known
}

// noteSaved notes that an event of a member is on disk.
func (s *store) noteSaved(m wire.Mark) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o := s.origins[m.Origin]; o != nil {
		delete(o.unsaved, m.Sequence)
	}
}

// addOwn takes in an event of our own origin, the next in order.
func (s *store) addOwn(m wire.Mark, key persist.Key, raw []byte, expires, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.ofLocked(m.Origin, past{}, now)
	s.hearLocked(o, now)
	o.next = m.Sequence + 1
	o.passLocked(o.next)
	if _, known := s.keys[key]; !known {
		s.holdLocked(o, wire.MarkedEvent{Mark: m}, key, raw, expires)
	}
}

// restoreEvent takes in an event that was accepted before this start, for members that lack it unless it has expired. Events
// that are missing before it are asked for and not waited for. They count as missed if restoreTally was called before.
func (s *store) restoreEvent(m wire.MarkedEvent, key persist.Key, raw []byte, expires, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.recallLocked(m.Origin, m.Sequence, expires)
	if !s.kept {
		o.quiet = max(o.quiet, m.Sequence)
	}
	s.noteLocked(o, m.Sequence)
	s.open = s.open || o.lacks()
	if _, known := s.keys[key]; !known && now.Before(expires) {
		s.holdLocked(o, m, key, raw, expires)
	}
}

// restoreTally takes up what this node had at a time before this start.
func (s *store) restoreTally(t wire.Tally, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept = true
	for _, e := range t.Entries {
		o := s.recallLocked(e.Origin, e.Next, at)
		o.quiet = e.Next
		if e.Next > o.next {
			o.next = e.Next
			o.above.forgetBelow(e.Next)
		}
		for ahead := uint32(1); ahead < 64 && ahead <= math.MaxUint32-e.Next; ahead++ {
			if e.Above>>ahead&1 == 1 {
				s.noteLocked(o, e.Next+ahead)
			}
		}
		s.settleLocked(o)
	}
}

// recallLocked returns an origin of which something was taken in before this start: what was fired before
// a sequence, and heard at that time.
func (s *store) recallLocked(origin wire.Origin, sequence uint32, heard time.Time) *originEvents {
	o := s.ofLocked(origin, past{}, heard)
	if heard.After(o.heard) {
		o.heard = heard
	}
	o.passLocked(sequence)
	return o
}

// has reports whether a sequence was taken in or given up.
func (o *originEvents) has(sequence uint32) bool { return sequence < o.next || o.above.has(sequence) }

// lacks reports whether something is there behind a sequence that is not.
func (o *originEvents) lacks() bool { return len(o.above) > 0 && o.above[0].first > o.next }

// noteLocked notes that a sequence is there, and gives up the lowest gaps if there are too many.
func (s *store) noteLocked(o *originEvents, sequence uint32) {
	if o.has(sequence) {
		return
	}
	o.above.add(sequence)
	for s.settleLocked(o); len(o.above) > maxGaps; s.open = true {
		s.giveUpLocked(o)
	}
}

// settleLocked moves next over all that follows and is there.
func (s *store) settleLocked(o *originEvents) {
	if next := o.above.firstMissing(o.next); next > o.next {
		o.next, o.missingSince = next, time.Time{} // another gap has its own time
		o.above.forgetBelow(next)
	}
	o.passLocked(o.next)
}

// giveUpLocked moves next over the first gap. The events that were expected there are lost.
func (s *store) giveUpLocked(o *originEvents) {
	to := o.above[0].first
	if from := max(o.next, o.quiet); to > from {
		o.lost += uint64(to - from)
		s.counts.missing.Add(uint64(to - from))
	}
	o.next, o.missingSince = to, time.Time{}
	s.settleLocked(o)
}

// passLocked ends the wait for what is below the given sequence, and for all that
// follows and is there.
func (o *originEvents) passLocked(to uint32) { o.turn = o.above.firstMissing(max(o.turn, o.next, to)) }

// passOld ends the wait for what an origin fired before our start, if nobody has brought it by
// now. It is asked for, but most of it has expired, and every event would wait until it is given
// up.
func (o *originEvents) passOld(now time.Time) {
	if o.turn < o.old && now.Sub(o.begun) >= OrderWait && now.Sub(o.filled) >= OrderWait {
		o.passLocked(o.old)
	}
}

// readyLocked takes out what need not wait any longer: all before its turn, all up to the last one that waited for
// OrderWait, and the first ones if too many wait. An event whose payload has not come yet stays, and holds up the
// events behind it for PayloadOrderWait.
func (s *store) readyLocked(o *originEvents, now time.Time) []Event {
	o.passOld(now)
	count := 0
	for i, w := range o.waiting {
		if w.event.lacking && now.Sub(w.since) < PayloadOrderWait {
			break
		} else if w.event.lacking {
			continue
		}
		if w.sequence < o.turn {
			count = i + 1
		} else if now.Sub(w.since) >= OrderWait && now.Sub(o.filled) >= OrderWait || len(o.waiting)-i > maxWaiting {
			s.counts.unordered.Add(uint64(i + 1 - count))
			count = i + 1
		}
	}
	var ready []Event
	var lacking []waitingEvent
	for _, w := range o.waiting[:count] {
		if w.event.lacking {
			lacking = append(lacking, w)
		} else {
			ready = append(ready, w.event)
		}
	}
	o.waiting = slices.Replace(o.waiting, 0, count, lacking...)
	s.open = s.open || o.lacks() || len(o.waiting) > 0
	return ready
}

// completePayload says that the payload of an event is there, and returns what is now to be
// handed on. waited is false if the event has no turn to wait for.
func (s *store) completePayload(key persist.Key, now time.Time) (ready []Event, waited bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range s.origins { // two may have marked it
		for i := range o.waiting {
			if w := &o.waiting[i]; w.event.lacking && w.event.Key() == key {
				w.event.lacking, waited = false, true
			}
		}
		ready = append(ready, s.readyLocked(o, now)...)
	}
	return ready, waited
}

func (s *store) holdLocked(o *originEvents, m wire.MarkedEvent, key persist.Key, raw []byte, expires time.Time) {
	if o.held[m.Sequence] != nil {
		return
	}
	h := &heldEvent{origin: m.Origin, sequence: m.Sequence, key: key, raw: bytes.Clone(raw), expires: expires, since: s.heard.UnixMilli()}
	if expires.After(o.heard) {
		o.heard = expires
	}
	h.age = s.ages.PushBack(h)
	o.held[m.Sequence] = h
	s.keys[key] = struct{}{}
	s.bytes += len(h.raw)
	own := s.shares[m.Origin.Node]
	if own == nil {
		own = new(share)
		s.shares[m.Origin.Node] = own
	}
	h.own = own.ages.PushBack(h)
	own.bytes += len(h.raw)
	for s.ages.Len() > s.most || s.bytes > maxHeldBytes {
		s.releaseLocked(s.heavyLocked(own).ages.Front().Value.(*heldEvent))
	}
}

// heavyLocked is a share that is not below the average: this one if it is not, which in a
// flood costs nothing to find out, or the heaviest.
//
// Threat C10: a member that floods loses events of its own, and nobody else's.
func (s *store) heavyLocked(own *share) *share {
	if own.weight() > maxHeldBytes/len(s.shares) {
		return own
	}
	for _, other := range s.shares {
		if other.weight() > own.weight() {
			own = other
		}
	}
	return own
}

func (s *store) releaseLocked(h *heldEvent) {
	s.ages.Remove(h.age)
	s.bytes -= len(h.raw)
	own := s.shares[h.origin.Node]
	own.ages.Remove(h.own)
	if own.bytes -= len(h.raw); own.ages.Len() == 0 {
		delete(s.shares, h.origin.Node)
	}
	delete(s.keys, h.key)
	if o := s.origins[h.origin]; o != nil {
		delete(o.held, h.sequence)
	}
}

func (s *store) dropLocked(origin wire.Origin) {
	o := s.origins[origin]
	for _, h := range o.held {
		s.releaseLocked(h)
	}
	// Events that wait for their turn are not delivered then: a node with eight starts at a
	// time makes them up.
	delete(s.origins, origin)
}

// missing is what nobody brought in time.
type missing struct {
	origin wire.Origin
	count  uint64
}

// needsTick reports whether tick has something to do.
func (s *store) needsTick() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open
}

// tick gives up what nobody brings, and returns what has waited for long enough.
func (s *store) tick(now time.Time) (ready []Event, lost []missing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = false
	for origin, o := range s.origins {
		if !o.missingSince.IsZero() && now.Sub(o.missingSince) >= MissingAfter {
			s.giveUpLocked(o)
		}
		if o.lost > 0 {
			lost = append(lost, missing{origin, o.lost})
			o.lost = 0
		}
		if o.missingSince.IsZero() && o.lacks() {
			o.missingSince = now
		}
		o.waiting = slices.DeleteFunc(o.waiting, func(w waitingEvent) bool { return w.event.lacking && !now.Before(w.event.Expires) })
		ready = append(ready, s.readyLocked(o, now)...)
	}
	return ready, lost
}

// expire drops what is held and has expired, and forgets the origins of which nothing is
// held and that run no more. It looks at all of them.
func (s *store) expire(runs func(wire.Origin) bool, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := s.ages.Front(); e != nil; {
		h := e.Value.(*heldEvent)
		e = e.Next()
		if !now.Before(h.expires) {
			s.releaseLocked(h)
		}
	}
	for origin, o := range s.origins {
		maps.DeleteFunc(o.unsaved, func(_ uint32, expires time.Time) bool { return !now.Before(expires) })
		if len(o.held) > 0 || len(o.waiting) > 0 || now.Sub(o.heard) <= OriginLife {
			continue
		}
		if !runs(origin) {
			delete(s.origins, origin)
		} else if !o.idle && len(o.above) == 0 { // its next event is the one after its last, whenever that comes
			o.idle = true
		}
	}
}

// shrink gives up the room that maps and lists once needed: by themselves they keep it.
func (s *store) shrink() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys = maps.Collect(maps.All(s.keys))
	for _, o := range s.origins {
		if !o.idle {
			o.held, o.above = maps.Collect(maps.All(o.held)), slices.Clone(o.above)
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

// crowded reports whether an event would have to wait behind more than may wait.
func (s *store) crowded(m wire.Mark) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.origins[m.Origin]
	return o != nil && len(o.waiting) >= maxWaiting && m.Sequence > o.waiting[len(o.waiting)-1].sequence
}

// lacksSequence reports whether a sequence was not taken in and would be missed, and whether its origin is known.
func (s *store) lacksSequence(m wire.Mark) (lacking, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.origins[m.Origin]
	return o == nil || m.Sequence >= o.quiet && !o.has(m.Sequence), o != nil
}

// wanted is a tally of the nodes from one hint to another that is without gaps from before we were there.
func (s *store) wanted(first, last [8]byte) wire.Tally {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := wire.Tally{From: first, To: last}
	for _, origin := range slices.SortedFunc(maps.Keys(s.origins), wire.CompareOrigins) {
		if bytes.Compare(origin.Node[:], first[:]) < 0 || bytes.Compare(origin.Node[:], last[:]) > 0 {
			continue
		}
		if len(t.Entries) == wire.MaxWholeTally {
			t.To = t.Entries[len(t.Entries)-1].Node // more of that one are known to the journal
			break
		}
		t.Entries = append(t.Entries, s.origins[origin].entryFrom(origin, s.origins[origin].quiet))
	}
	return t
}

// tallies says what we have, of all origins that are not idle: of the others there is
// nothing to be had.
func (s *store) tallies() []wire.Tally {
	s.mu.Lock()
	defer s.mu.Unlock()
	var order []wire.Origin
	for origin, o := range s.origins {
		if !o.idle {
			order = append(order, origin)
		}
	}
	slices.SortFunc(order, wire.CompareOrigins)
	var all []wire.Tally
	from := [8]byte{}
	for {
		t := wire.Tally{From: from}
		n := min(len(order), wire.MaxTally)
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

// wholeTally says what we have, in one tally.
func (s *store) wholeTally() wire.Tally { return s.wholeOf((*originEvents).entry) }

// savedTally says what is also on disk, in one tally: a crash loses the rest.
func (s *store) savedTally() wire.Tally { return s.wholeOf((*originEvents).savedEntry) }

// wholeOf puts the entries of all origins into one tally. Of more origins than that can hold those with
// the highest hints are left out of its range.
func (s *store) wholeOf(entry func(*originEvents, wire.Origin) wire.TallyEntry) wire.Tally {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := wire.Tally{To: [8]byte(bytes.Repeat([]byte{0xff}, 8))}
	order := slices.SortedFunc(maps.Keys(s.origins), wire.CompareOrigins)
	if n := wire.MaxWholeTally; len(order) > n {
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

func (o *originEvents) entry(origin wire.Origin) wire.TallyEntry { return o.entryFrom(origin, o.next) }

// entryFrom is entry as if all before a sequence were there.
func (o *originEvents) entryFrom(origin wire.Origin, from uint32) wire.TallyEntry {
	e := wire.TallyEntry{Origin: origin, Next: o.above.firstMissing(max(o.next, from))}
	for _, there := range o.above[o.above.findSpan(e.Next):] {
		for ahead := max(1, there.first-e.Next); ahead < 64 && ahead <= there.last-e.Next; ahead++ {
			e.Above |= 1 << ahead
		}
	}
	return e
}

// savedEntry is entry without the events that are not on disk yet. Of those behind the first of them it has 63: the next
// start finds the others in the event log.
func (o *originEvents) savedEntry(origin wire.Origin) wire.TallyEntry {
	e := o.entry(origin)
	for sequence := range o.unsaved {
		e.Next = min(e.Next, sequence)
	}
	e.Above = 0
	for ahead := uint32(1); ahead < 64 && ahead <= math.MaxUint32-e.Next; ahead++ {
		if _, unsaved := o.unsaved[e.Next+ahead]; !unsaved && o.has(e.Next+ahead) {
			e.Above |= 1 << ahead
		}
	}
	return e
}

// eventsLackedBy returns what a member lacks by its tally and this node has had for so long: at most so many bytes, oldest
// first. It also reports whether we lack something that it has.
func (s *store) eventsLackedBy(t wire.Tally, most int, age time.Duration, now time.Time) (items [][]byte, lacking bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lacking = slices.ContainsFunc(t.Entries, s.lacksLocked)
	theirs := make(map[wire.Origin]wire.TallyEntry, len(t.Entries))
	for _, e := range t.Entries {
		theirs[e.Origin] = e
	}
	for origin, o := range s.origins {
		if bytes.Compare(origin.Node[:], t.From[:]) < 0 || bytes.Compare(origin.Node[:], t.To[:]) > 0 || len(o.held) == 0 {
			continue
		}
		e, known := theirs[origin]
		if known && e.Next >= o.next && len(o.above) == 0 {
			continue
		}
		for _, sequence := range slices.Sorted(maps.Keys(o.held)) {
			if known && e.Has(sequence) {
				continue
			}
			held := o.held[sequence]
			if !now.Before(held.expires) || now.UnixMilli()-held.since < age.Milliseconds() {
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
func (s *store) lacks(t wire.Tally) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(t.Entries, s.lacksLocked)
}

func (s *store) lacksLocked(e wire.TallyEntry) bool {
	o := s.origins[e.Origin]
	if o == nil {
		return e.Next > 1 || e.Above != 0
	}
	if o.next < e.Next {
		return true
	}
	for ahead := uint32(1); ahead < 64; ahead++ {
		if e.Above>>ahead&1 == 1 && !o.has(e.Next+ahead) {
			return true
		}
	}
	return false
}
