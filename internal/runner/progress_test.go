package runner

import (
	"path/filepath"
	"testing"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/outcome"
)

// The network process delivers an event again if the agent was killed soon after the handler began.
func TestRunThatWasCutShortIsNoSuccessWhenItsEventIsDeliveredAgain(t *testing.T) {
	for _, hasTrace := range []bool{true, false} {
		path, e := filepath.Join(t.TempDir(), "outcomes"), eventNumber(1)
		storedProgress(path).noteDispatched(e, 1)

		p, _ := restartProgress(t, path)
		if hasTrace {
			p.noteCutShort(e)
		}
		p.noteDispatched(e, 1)
		p.noteRunEnded(handler.Result{Event: e, Err: handler.ErrRepeated})
		if got, want := p.outcomes.Lookup(outcomeNumber(1)), (outcome.Outcome{Runs: 1, MissedCount: 1}); got != want {
			t.Errorf("the run has left a trace: %t; got %+v, want %+v", hasTrace, got, want)
		}
	}
}
