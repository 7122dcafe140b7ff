package client

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/home"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/rpcauth"
)

// eventAgent is a fake agent that accepts events, unless its respond function returns a code or an error.
type eventAgent struct {
	secgossipv1connect.AgentServiceClient
	verifier *rpcauth.Verifier
	respond  func(call, event int) (string, error) // returns the code for an event, or an error for the request

	mu               sync.Mutex
	calls            int
	acceptedPayloads []string // payloads of the accepted events
	ids              []string
}

func (*eventAgent) PrepareEvent(context.Context, *secgossipv1.PrepareEventRequest) (*secgossipv1.PrepareEventResponse, error) {
	return new(secgossipv1.PrepareEventResponse), nil
}

func (a *eventAgent) accept(raw []byte) {
	e, err := a.verifier.VerifyEvent(raw, time.Now())
	if err != nil {
		panic(err)
	}
	for _, one := range e.Each() {
		a.acceptedPayloads, a.ids = append(a.acceptedPayloads, string(one.Payload)), append(a.ids, one.IDText())
	}
}

func (a *eventAgent) FireEvent(_ context.Context, req *secgossipv1.FireEventRequest) (*secgossipv1.FireEventResponse, error) {
	time.Sleep(10 * time.Millisecond) // lets other events queue up
	a.mu.Lock()
	defer a.mu.Unlock()
	a.accept(req.GetEvent())
	return new(secgossipv1.FireEventResponse), nil
}

func (a *eventAgent) FireEvents(_ context.Context, req *secgossipv1.FireEventsRequest) (*secgossipv1.FireEventsResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.calls++
	answer := new(secgossipv1.FireEventsResponse)
	busy := false
	for i, raw := range req.GetEvents() {
		code, err := "", error(nil)
		if a.respond != nil {
			code, err = a.respond(a.calls, i)
		}
		if err != nil {
			return nil, err
		}
		busy = busy || code == connect.CodeResourceExhausted.String()
		if busy {
			code = connect.CodeResourceExhausted.String()
		}
		if code == "" {
			a.accept(raw)
		}
		answer.Answers = append(answer.Answers, &secgossipv1.EventAnswer{Code: code, Message: "because"})
	}
	return answer, nil
}

// newEventAgent returns a client and the fake agent that it calls.
func newEventAgent(t *testing.T, say func(call, event int) (string, error)) (*Client, *eventAgent) {
	t.Helper()
	return newEventAgentIn(t, homedir.Home(filepath.Join(t.TempDir(), "home")), say)
}

// newEventAgentIn is like newEventAgent, but creates the home at the given path.
func newEventAgentIn(t *testing.T, at homedir.Home, say func(call, event int) (string, error)) (*Client, *eventAgent) {
	t.Helper()
	if err := at.Init(t.Context(), homedir.InitRequest{
		Cluster: "demo", Node: "web-1", Passphrase: []byte("correct horse battery staple"), WorkFactor: 15,
	}, time.Now()); err != nil {
		t.Fatal(err)
	}
	operator, err := home.Home(at).LoadClient()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := operator.Trust.AddIssuer(operator.Certificate.Certificate[1], time.Now()); err != nil {
		t.Fatal(err)
	}
	agent := &eventAgent{verifier: rpcauth.NewVerifier(operator.Trust), respond: say}
	client := New(operator, DefaultAddr)
	client.AgentServiceClient = agent
	t.Cleanup(client.Close)
	return client, agent
}

func payloads(count int) (all [][]byte, texts []string) {
	for i := range count {
		texts = append(texts, fmt.Sprint("event ", i))
		all = append(all, []byte(texts[i]))
	}
	return all, texts
}

// Concurrent events share requests, and each caller gets the ID of its own event.
func TestEventsFiredAtTheSameTimeShareCalls(t *testing.T) {
	client, agent := newEventAgent(t, nil)
	const count = 200
	ids := make([]string, count)
	var firing sync.WaitGroup
	all, texts := payloads(count)
	for i, payload := range all {
		firing.Go(func() {
			event, err := client.Fire(t.Context(), rpcauth.EventRequest{Name: "deploy", Payload: payload})
			if err != nil {
				t.Error(err)
			}
			ids[i] = event.ID
		})
	}
	firing.Wait()
	for i, text := range texts {
		if at := slices.Index(agent.acceptedPayloads, text); at < 0 || agent.ids[at] != ids[i] {
			t.Errorf("event %d was not taken in as %s", i, ids[i])
		}
	}
	if len(agent.acceptedPayloads) != count || agent.calls > count/4 {
		t.Errorf("%d events were taken in by %d calls", len(agent.acceptedPayloads), agent.calls)
	}
}

// Even if the agent is busy or refuses some events, the remaining events arrive once and in order.
func TestAllEventsAreFiredInOrder(t *testing.T) {
	const busy, refused = "resource_exhausted", "permission_denied"
	for what, test := range map[string]struct {
		say  func(call, event int) (string, error)
		lost bool // the first events are refused
	}{
		"taken at once": {nil, false},
		"busy":          {func(call, event int) (string, error) { return map[bool]string{true: busy}[event == 1 && call < 4], nil }, false},
		"refused":       {func(_, event int) (string, error) { return map[bool]string{true: refused}[event == 0], nil }, true},
	} {
		t.Run(what, func(t *testing.T) {
			client, agent := newEventAgent(t, test.say)
			all, texts := payloads(50)
			lost := 0
			for i, fired := range client.FireAll(t.Context(), rpcauth.EventRequest{Name: "deploy", Payloads: all}) {
				switch {
				case fired.Err == nil && !slices.Contains(agent.ids, fired.ID):
					t.Errorf("event %d has the id %s, which the agent does not know", i, fired.ID)
				case fired.Err != nil && fired.ID != "":
					t.Errorf("event %d was refused, and has the id %s", i, fired.ID)
				case fired.Err != nil:
					lost++
				}
			}
			if !slices.Equal(agent.acceptedPayloads, texts[lost:]) || (lost > 0) != test.lost {
				t.Errorf("the agent took %q, and %d were refused", agent.acceptedPayloads, lost)
			}
		})
	}
}

// busyOnceAgent is busy for all attempts of its second event, and would accept the later events.
type busyOnceAgent struct {
	*eventAgent
	attempts int
}

func (a *busyOnceAgent) FireEvent(
	ctx context.Context, req *secgossipv1.FireEventRequest,
) (*secgossipv1.FireEventResponse, error) {
	a.attempts++
	if a.attempts > 1 && a.attempts <= 1+maxBusyAttempts {
		return nil, remoteError(connect.CodeResourceExhausted, "busy")
	}
	return a.eventAgent.FireEvent(ctx, req)
}

func TestFireAllStopsWhileTheAgentStaysBusy(t *testing.T) {
	busyInSecondCall := func(call, _ int) (string, error) {
		if call > 1 && call <= 1+maxBusyAttempts {
			return connect.CodeResourceExhausted.String(), nil
		}
		return "", nil
	}
	for name, coalesces := range map[string]bool{"batches": false, "single events": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, agent := newEventAgent(t, busyInSecondCall)
				client.AgentServiceClient = &busyOnceAgent{eventAgent: agent}
				all := slices.Repeat([][]byte{make([]byte, 500)}, 400) // more than three requests
				req := rpcauth.EventRequest{Name: "log", Payloads: all, Coalesce: coalesces}
				fired := client.FireAll(t.Context(), req)
				stop := slices.IndexFunc(fired, Fired.IsFatal)
				if stop < 1 || len(agent.ids) != stop {
					t.Fatalf("got %d accepted events, want the %d before the first failure", len(agent.ids), stop)
				}
				for i, result := range fired[stop:] {
					if result.Err == nil || result.ID != "" {
						t.Fatalf("event %d: got the ID %q and %v, want only an error", stop+i, result.ID, result.Err)
					}
				}
			})
		})
	}
}

// An event that was sent but not answered has an ID. An event that was never sent has none.
func TestFireAllReturnsIDsOnlyForSentEvents(t *testing.T) {
	client, _ := newEventAgent(t, func(int, int) (string, error) { return "", connect.NewError(connect.CodeUnavailable, "gone") })
	all, _ := payloads(3)
	for i, fired := range client.FireAll(t.Context(), rpcauth.EventRequest{Name: "deploy", Payloads: all}) {
		if fired.Err == nil || fired.ID == "" {
			t.Errorf("event %d: got %+v, want an error and its id", i, fired)
		}
	}
	over, cancel := context.WithCancel(t.Context())
	cancel()
	for i, fired := range client.FireAll(over, rpcauth.EventRequest{Name: "deploy", Payloads: all}) {
		if !errors.Is(fired.Err, context.Canceled) || fired.ID != "" {
			t.Errorf("event %d of a call that is over: got %+v", i, fired)
		}
	}
	if fired := client.FireAll(t.Context(), rpcauth.EventRequest{Name: "no name", Payloads: all}); !errors.Is(fired[2].Err, ErrEvent) {
		t.Errorf("got %v, want %v", fired[2].Err, ErrEvent)
	}
}

// After a disk timeout on the agent, the event may still run. The caller needs the ID to check that.
func TestEventThatMayHaveBeenAcceptedHasAnID(t *testing.T) {
	client, _ := newEventAgent(t, func(int, int) (string, error) { return connect.CodeInternal.String(), nil })
	all, _ := payloads(3)
	for i, fired := range client.FireAll(t.Context(), rpcauth.EventRequest{Name: "deploy", Payloads: all}) {
		if fired.Err == nil || fired.ID == "" {
			t.Errorf("event %d: got %+v, want an error and its id", i, fired)
		}
	}
}

func TestFireAllRefusesASinglePayload(t *testing.T) {
	client, _ := newEventAgent(t, nil)
	fired := client.FireAll(t.Context(), rpcauth.EventRequest{Name: "deploy", Payload: []byte("v1")})
	if len(fired) != 1 || !errors.Is(fired[0].Err, ErrEvent) {
		t.Errorf("got %v, want one result with ErrEvent", fired)
	}
	if fired := client.FireAll(t.Context(), rpcauth.EventRequest{Name: "deploy"}); len(fired) != 0 {
		t.Errorf("without any payload: got %v, want no result", fired)
	}
}

// narrowAgent needs a second for each event, and receives one event at a time.
type narrowAgent struct {
	*eventAgent
	link chan struct{}
}

func (a narrowAgent) FireEvent(ctx context.Context, _ *secgossipv1.FireEventRequest) (*secgossipv1.FireEventResponse, error) {
	a.link <- struct{}{}
	defer func() { <-a.link }()
	time.Sleep(time.Second)
	return new(secgossipv1.FireEventResponse), ctx.Err()
}

func TestLargeEventsDoNotTimeOutWhileTheyWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, agent := newEventAgent(t, nil)
		client.AgentServiceClient = narrowAgent{agent, make(chan struct{}, 1)}
		var calls sync.WaitGroup
		for range 16 {
			calls.Go(func() {
				req := rpcauth.EventRequest{Name: "deploy", Payload: make([]byte, 100<<10)}
				if _, err := client.Fire(t.Context(), req); err != nil {
					t.Errorf("got %v, want no error", err)
				}
			})
		}
		calls.Wait()
	})
}
