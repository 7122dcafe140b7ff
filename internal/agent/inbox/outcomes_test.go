package inbox

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/reply"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/secgossip"
)

// connectRunnerWithoutJobs returns an inbox for a runner that has records only of passed events.
func connectRunnerWithoutJobs(t *testing.T) *Inbox {
	isPassed := make(map[outcome.ID]bool)
	in := connectRunner(t,
		link.OnMessage(func(m *link.PassedEvent) error { isPassed[m.ID] = true; return nil }),
		link.OnCall(nil, func(_ context.Context, m *link.ReportRequest) (*secgossipv1.RunReport, error) {
			event := &secgossipv1.EventState{HasRecord: isPassed[outcome.ID(m.Raw)]}
			return &secgossipv1.RunReport{Events: []*secgossipv1.EventState{event}}, nil
		}),
		link.OnCall(nil, func(_ context.Context, m *link.StateRequest) (*secgossipv1.EventState, error) {
			return &secgossipv1.EventState{HasRecord: isPassed[m.Event]}, nil
		}))
	in.SetFilter(new(link.EventFilter))
	return in
}

// queryFor returns a query about events. The first id stands in for its signed form.
func queryFor(ids ...outcome.ID) secgossip.Query {
	return secgossip.Query{Payload: question.Report{IDs: ids}.Request().Payload, Raw: ids[0][:]}
}

func expectVerdict(t *testing.T, in *Inbox, id outcome.ID, want verdict.State) {
	t.Helper()
	report, err := in.readReport(queryFor(id))
	check(t, err)
	if got := verdict.OfEvent(report.GetEvents()[0], false).State; got != want {
		t.Errorf("got %q (%v), want %q", got.Word(), report, want.Word())
	}
}

func TestAcceptedEventWaitsUntilItHasARecord(t *testing.T) {
	in := connectRunnerWithoutJobs(t)
	e := secgossip.Event{ID: outcome.ID{1}}
	namesake := secgossip.Event{ID: e.ID, ClientKey: [32]byte{1}}
	expectVerdict(t, in, e.ID, verdict.RecordLost)
	for _, accepted := range []secgossip.Event{e, e, namesake} { // a stored event may be accepted twice
		in.NoteAccepted(accepted)
	}
	in.acknowledgeEvents(namesake.Key())
	expectVerdict(t, in, e.ID, verdict.Running)
	check(t, in.SendEvent(e, false))
	expectVerdict(t, in, e.ID, verdict.NoHandler)
	if count := len(in.acceptedEvents.byKey) + len(in.acceptedEvents.counts); count != 0 {
		t.Errorf("got %d entries after all acknowledgements, want none", count)
	}
}

func TestEventForOtherHostsHasARecord(t *testing.T) {
	in := connectRunnerWithoutJobs(t)
	in.NoteRelayed(secgossip.Event{ID: outcome.ID{1}})
	expectVerdict(t, in, outcome.ID{1}, verdict.NoHandler)
}

func TestStalledRunnerLeavesOnlyAcceptedEventsAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stall := func(context.Context, *link.ReportRequest) (*secgossipv1.RunReport, error) {
			<-t.Context().Done()
			return nil, nil
		}
		in := connectRunner(t, link.OnCall(nil, stall))
		in.NoteAccepted(secgossip.Event{ID: outcome.ID{1}})
		expectVerdict(t, in, outcome.ID{1}, verdict.Running)
		if got, err := in.readReport(queryFor(outcome.ID{1}, outcome.ID{2})); !errors.Is(err, link.ErrNoAnswer) {
			t.Errorf("with another event: got %+v (%v), want %v", got, err, link.ErrNoAnswer)
		}
	})
}

func TestHeldAnswerWithoutAHandler(t *testing.T) {
	e := secgossip.Event{ID: outcome.ID{1}}
	for name, c := range map[string]struct{ arrival, want time.Duration }{
		"event arrives at once": {0, 0},
		"event arrives later":   {1500 * time.Millisecond, 1500 * time.Millisecond},
		"event is too late":     {time.Minute, 5200 * time.Millisecond}, // the first check after arrivalWait
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				in, start := connectRunnerWithoutJobs(t), time.Now()
				var node sync.WaitGroup
				defer node.Wait()
				node.Go(func() {
					time.Sleep(c.arrival)
					in.NoteAccepted(e)
					check(t, in.SendEvent(e, false))
				})
				isDue := in.heldOutcomes.Hold(t.Context(), e.ClientKey, in.watchEvent(e.ID), func(reply.Kind) {})
				if got := time.Since(start); !isDue || got != c.want {
					t.Errorf("got %t after %v, want an answer after %v", isDue, got, c.want)
				}
			})
		})
	}
}
