package events

import (
	"math"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Threat C06: a member that claims too high a sequence number cannot change the order of later events.
func TestInflatedSummaryDoesNotReorderLaterEvents(t *testing.T) {
	o := newOrigins(nil, time.Now)
	origin := wire.Origin{Node: [8]byte{1}, RunID: 7}
	o.earlierRuns[origin.Node] = preexistingRun{runID: origin.RunID}
	o.skipCoveredEvents(wire.Summary{Entries: []wire.SummaryEntry{{Origin: origin, NextSequence: math.MaxUint32}}})
	if got := o.baselineFor(wire.OriginSequence{Origin: origin, Sequence: 5}).completeBelow; got != 5 {
		t.Errorf("before event 5 nothing is waited for below %d, want 5", got)
	}
}
