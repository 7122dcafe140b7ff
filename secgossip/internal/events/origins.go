package events

import (
	"sync"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// origins knows whose marks can be verified, and which events are from before this start.
type origins struct {
	roster       *guard.Roster
	now          func() time.Time
	startTime    time.Time
	hasRunBefore bool // what was fired before our start was for us as well: we were there before

	mu          sync.Mutex
	nodes       map[[8]byte]*guard.Peer // by origin hint
	earlierRuns map[[8]byte]earlierRun  // starts that are not younger than ours; likewise
}

// earlierRun is a start of an origin that is not younger than ours.
type earlierRun struct {
	runID         uint32
	completeBelow uint32 // below it a member had everything, and nothing that we lack
}

func newOrigins(roster *guard.Roster, now func() time.Time) *origins {
	return &origins{roster: roster, now: now, startTime: now(), nodes: make(map[[8]byte]*guard.Peer), earlierRuns: make(map[[8]byte]earlierRun)}
}

// hasJustStarted reports whether this start was a moment ago.
func (o *origins) hasJustStarted() bool { return o.now().Sub(o.startTime) < MissingAfter }

// update notes whose marks a new record lets us verify.
func (o *origins) update(before, now *guard.Peer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if before != nil && before.Key() != now.Key() {
		o.forgetLocked(wire.OriginHint(before.Key()))
	}
	// Whom the roster has forgotten may still have events on their way: a while longer.
	if len(o.nodes) >= 2*wire.MaxRecords {
		for hint, p := range o.nodes {
			if held := o.roster.Get(p.Name); held == nil || held.Key() != p.Key() {
				o.forgetLocked(hint)
			}
		}
	}
	hint := wire.OriginHint(now.Key())
	o.nodes[hint] = now
	// A node that is heard of shortly after our start was there before it, or might as well
	// have been.
	if start := wire.RunID(now.Record.Boot); o.hasJustStarted() && o.earlierRuns[hint].runID != start {
		o.earlierRuns[hint] = earlierRun{runID: start}
	}
}

func (o *origins) forgetLocked(hint [8]byte) {
	delete(o.nodes, hint)
	delete(o.earlierRuns, hint)
}

// baselineFor says what is known of events before one that is heard. Events from before the first start of this node do not
// count as missed.
func (o *origins) baselineFor(m wire.OriginSequence) (known baseline) {
	o.mu.Lock()
	defer o.mu.Unlock()
	ran, ok := o.earlierRuns[m.Node]
	ok = ok && ran.runID == m.RunID
	if ok || o.hasJustStarted() {
		known.oldBelow = m.Sequence
		if !o.hasRunBefore {
			known.missedFrom = m.Sequence
		}
	}
	if ok {
		// Threat C06: who claims to have had more than there was changes the order of
		// what comes behind this one no further.
		known.completeBelow = min(ran.completeBelow, m.Sequence)
	}
	return known
}

// recordComplete notes by a member's tally what need not be waited for. It has nothing that we lack.
func (o *origins) recordComplete(theirs wire.Summary) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, e := range theirs.Entries {
		if ran, ok := o.earlierRuns[e.Node]; ok && ran.runID == e.RunID && ran.completeBelow < e.Next {
			ran.completeBelow = e.Next
			o.earlierRuns[e.Node] = ran
		}
	}
}

// isRunning reports whether a known node marks as origin now.
func (o *origins) isRunning(origin wire.Origin) bool {
	p := o.node(origin)
	return p != nil && wire.RunID(p.Record.Boot) == origin.RunID && o.roster.Get(p.Name) != nil
}

// node is the one that marks as origin, nil if none is known.
func (o *origins) node(origin wire.Origin) *guard.Peer {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.nodes[origin.Node]
}

// originName is that of the node, empty if none is known.
func (o *origins) originName(origin wire.Origin) string {
	if p := o.node(origin); p != nil {
		return string(p.Name)
	}
	return ""
}
