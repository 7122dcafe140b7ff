package events

import (
	"math"
	"testing"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Threat C06: who claims to have had more than there was changes the order of what follows no further.
func TestInflatedSummaryDoesNotReorderLaterEvents(t *testing.T) {
	o := newOrigins(nil, time.Now)
	origin := wire.Origin{Node: [8]byte{1}, Start: 7}
	o.earlierRuns[origin.Node] = earlierRun{runID: origin.Start}
	o.recordComplete(wire.Tally{Entries: []wire.TallyEntry{{Origin: origin, Next: math.MaxUint32}}})
	if got := o.baselineFor(wire.Mark{Origin: origin, Sequence: 5}).completeBelow; got != 5 {
		t.Errorf("before event 5 nothing is waited for below %d, want 5", got)
	}
}
