package inbox

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/secgossip"
)

// The runner receives the matching events in order. It gets only the ids of other events, which are
// acknowledged at once.
func TestRunnerReceivesOnlyEventsThatMatchItsFilter(t *testing.T) {
	for what, test := range map[string]struct {
		wanted *link.EventFilter
		sent   []string
	}{
		"before the runner has said anything": {nil, []string{"deploy", "backup", "deploy"}},
		"handlers for all events":             {&link.EventFilter{All: true}, []string{"deploy", "backup", "deploy"}},
		"a handler for one name":              {&link.EventFilter{Names: []string{"backup"}}, []string{"backup"}},
		"no handler":                          {new(link.EventFilter), nil},
	} {
		t.Run(what, func(t *testing.T) {
			a, b := net.Pipe()
			network, runner := link.New(a, link.Network), link.New(b, link.Runner)
			in := New(network, linkedRunner{link: network})
			acknowledged := 0
			in.SetAcknowledger(func(keys ...[16]byte) { acknowledged += len(keys) })
			if test.wanted != nil {
				in.SetFilter(test.wanted)
			}
			for i, name := range []string{"deploy", "backup", "deploy"} {
				check(t, in.SendEvent(secgossip.Event{ID: [16]byte{byte(i)}, Name: name, Raw: []byte(name)}, false))
			}
			go network.Close()
			var sent []string
			passed := 0
			_ = runner.Serve(
				link.OnMessage(func(m *link.SignedEvent) error { sent = append(sent, string(m.Raw)); return nil }),
				link.OnMessage(func(*link.PassedEvent) error { passed++; return nil }))
			if !slices.Equal(sent, test.sent) {
				t.Errorf("the runner got %q, want %q", sent, test.sent)
			}
			if want := 3 - len(test.sent); acknowledged != want || passed != want {
				t.Errorf("got %d acknowledged and %d passed events, want %d", acknowledged, passed, want)
			}
			runner.Close()
		})
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// linkedRunner is a Runner that needs no trust data, and has no values.
type linkedRunner struct {
	Runner
	link *link.Link
}

func (linkedRunner) SendNewTrust() error { return nil }

func (r linkedRunner) ReadReport(q secgossip.Query, _ *secgossipv1.RunQuestion) (*secgossipv1.RunReport, error) {
	return link.Call(context.Background(), r.link, stateTimeout, &link.ReportRequest{Raw: q.Raw})
}

// connectRunner returns an inbox for a runner that serves these functions.
func connectRunner(t *testing.T, functions ...link.Function) *Inbox {
	a, b := net.Pipe()
	network, runner := link.New(a, link.Network), link.New(b, link.Runner)
	t.Cleanup(func() { network.Close(); runner.Close() })
	in := New(network, linkedRunner{link: network})
	go network.Serve()
	go runner.Serve(functions...)
	return in
}

// A restart may have removed the job, and only the runner can then end its record.
func TestEventFromTheLogReachesTheRunnerWithoutAHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got *link.SignedEvent
		in := connectRunner(t, link.OnMessage(func(m *link.SignedEvent) error { got = m; return nil }))
		in.SetFilter(new(link.EventFilter))
		acknowledged := 0
		in.SetAcknowledger(func(keys ...[16]byte) { acknowledged += len(keys) })
		check(t, in.SendEvent(secgossip.Event{Name: "deploy", IsFromLog: true}, false))
		synctest.Wait()
		if got == nil || !got.IsFromLog || acknowledged != 0 {
			t.Fatalf("got %+v and %d acknowledgements, want an event from the log and none", got, acknowledged)
		}
		in.ApplyProgress(&link.Progress{ReleasedEvents: []uint64{got.Number}})
		if acknowledged != 1 {
			t.Errorf("got %d acknowledgements after the release, want 1", acknowledged)
		}
	})
}

func TestRunnerDecidesWhichExpiredEventsWereMissed(t *testing.T) {
	events := []secgossip.Event{{Name: "other", ID: [16]byte{1}}, {Name: "block", ID: [16]byte{2}}}
	for name, c := range map[string]struct {
		answer, want []bool
		wantErr      error
	}{
		"one result for each event": {answer: []bool{false, true}, want: []bool{false, true}},
		"too few results":           {answer: []bool{true}, wantErr: link.ErrInvalid},
	} {
		in := connectRunner(t, link.OnCall(nil, func(context.Context, *link.ExpiredEvents) ([]bool, error) {
			return c.answer, nil
		}))
		in.NoteAccepted(events[1])
		got, err := in.JudgeExpired(t.Context(), events)
		if !errors.Is(err, c.wantErr) || !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v (%v), want %v (%v)", name, got, err, c.want, c.wantErr)
		}
		if in.acceptedEvents.hasEvent(events[1].ID) {
			t.Errorf("%s: the expired event still counts as waiting", name)
		}
	}
}
