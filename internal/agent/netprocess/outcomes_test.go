package netprocess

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

// connectRunnerWithoutJobs returns a client for a runner that has records only of passed events.
func connectRunnerWithoutJobs(t *testing.T) *runnerClient {
	isPassed := make(map[outcome.ID]bool)
	r := connectRunner(t,
		link.OnMessage(func(m *link.PassedEvent) error { isPassed[m.ID] = true; return nil }),
		link.OnCall(nil, func(_ context.Context, m *link.ReportRequest) (*secgossipv1.RunReport, error) {
			event := &secgossipv1.EventState{HasRecord: isPassed[outcome.ID(m.Raw)]}
			return &secgossipv1.RunReport{Events: []*secgossipv1.EventState{event}}, nil
		}),
		link.OnCall(nil, func(_ context.Context, m *link.StateRequest) (*secgossipv1.EventState, error) {
			return &secgossipv1.EventState{HasRecord: isPassed[m.Event]}, nil
		}))
	r.filter.Store(new(link.EventFilter))
	return r
}

// queryFor returns a query about events. The first id stands in for its signed form.
func queryFor(ids ...outcome.ID) secgossip.Query {
	return secgossip.Query{Payload: question.Report{IDs: ids}.Request().Payload, Raw: ids[0][:]}
}

func expectVerdict(t *testing.T, r *runnerClient, id outcome.ID, want verdict.State) {
	t.Helper()
	report, err := r.readReport(queryFor(id))
	check(t, err)
	if got := verdict.OfEvent(report.GetEvents()[0], false).State; got != want {
		t.Errorf("got %q (%v), want %q", got.Word(), report, want.Word())
	}
}

func TestAcceptedEventWaitsUntilItHasARecord(t *testing.T) {
	r := connectRunnerWithoutJobs(t)
	e := secgossip.Event{ID: outcome.ID{1}}
	namesake := secgossip.Event{ID: e.ID, ClientKey: [32]byte{1}}
	expectVerdict(t, r, e.ID, verdict.RecordLost)
	for _, accepted := range []secgossip.Event{e, e, namesake} { // a stored event may be accepted twice
		r.acceptedEvents.addEvent(accepted)
	}
	r.acknowledgeEvents(namesake.Key())
	expectVerdict(t, r, e.ID, verdict.Running)
	check(t, r.sendEvent(e, false))
	expectVerdict(t, r, e.ID, verdict.NoHandler)
	if count := len(r.acceptedEvents.byKey) + len(r.acceptedEvents.counts); count != 0 {
		t.Errorf("got %d entries after all acknowledgements, want none", count)
	}
}

func TestEventForOtherHostsHasARecord(t *testing.T) {
	r := connectRunnerWithoutJobs(t)
	r.noteRelayedEvent(secgossip.Event{ID: outcome.ID{1}})
	expectVerdict(t, r, outcome.ID{1}, verdict.NoHandler)
}

func TestStalledRunnerLeavesOnlyAcceptedEventsAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stall := func(context.Context, *link.ReportRequest) (*secgossipv1.RunReport, error) {
			<-t.Context().Done()
			return nil, nil
		}
		r := connectRunner(t, link.OnCall(nil, stall))
		r.acceptedEvents.addEvent(secgossip.Event{ID: outcome.ID{1}})
		expectVerdict(t, r, outcome.ID{1}, verdict.Running)
		if got, err := r.readReport(queryFor(outcome.ID{1}, outcome.ID{2})); !errors.Is(err, link.ErrNoAnswer) {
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
				r, start := connectRunnerWithoutJobs(t), time.Now()
				var node sync.WaitGroup
				defer node.Wait()
				node.Go(func() {
					time.Sleep(c.arrival)
					r.acceptedEvents.addEvent(e)
					check(t, r.sendEvent(e, false))
				})
				isDue := r.heldOutcomes.Hold(t.Context(), e.ClientKey, r.watchEvent(e.ID), func(reply.Kind) {})
				if got := time.Since(start); !isDue || got != c.want {
					t.Errorf("got %t after %v, want an answer after %v", isDue, got, c.want)
				}
			})
		})
	}
}
