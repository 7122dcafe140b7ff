package client

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/client/internal/await"
	"github.com/secgossip/secgossip/home"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/rpcauth"
)

// Fire retries only if the agent reports that it is busy.
func TestEventIsFiredAgainWhileTheAgentIsBusy(t *testing.T) {
	busy := remoteError(connect.CodeResourceExhausted, "too many events at once; try again")
	taken := remoteError(connect.CodeAlreadyExists, "event was accepted before")
	other := remoteError(connect.CodePermissionDenied, "no")
	always := make([]error, 100)
	for i := range always {
		always[i] = busy
	}
	for what, test := range map[string]struct {
		answers []error
		want    error // nil if the event is accepted
		fired   int
		took    time.Duration
	}{
		"taken at once":                  {[]error{nil}, nil, 1, 0},
		"taken at the third":             {[]error{busy, busy, nil}, nil, 3, 3 * busyPause},
		"taken though it said busy":      {[]error{busy, taken}, nil, 2, busyPause},
		"taken before":                   {[]error{taken}, taken, 1, 0},
		"refused":                        {[]error{busy, other}, other, 2, busyPause},
		"not an answer":                  {[]error{context.DeadlineExceeded}, context.DeadlineExceeded, 1, 0},
		"a message too long for our end": {[]error{connect.NewError(connect.CodeResourceExhausted, "x")}, errAny, 1, 0},
		"busy for ever":                  {always, errAny, maxBusyAttempts, 63 * busyPause},
	} {
		synctest.Test(t, func(t *testing.T) {
			begun, fired, said := time.Now(), 0, 0
			agent := &Client{Busy: func(reason string, pause time.Duration) {
				said++
				if reason != "too many events at once; try again" || pause != busyPause<<(said-1) {
					t.Errorf("%s: it says %q and pauses for %v", what, reason, pause)
				}
			}}
			err := agent.retryWhileBusy(t.Context(), func() error {
				fired++
				return test.answers[fired-1]
			})
			if test.want == errAny && err == nil || test.want != errAny && !errors.Is(err, test.want) {
				t.Errorf("%s: got %v, want %v", what, err, test.want)
			}
			if took := time.Since(begun); fired != test.fired || said != fired-1 || took != test.took {
				t.Errorf("%s: fired %d times in %v, and said so %d times; want %d in %v", what, fired, took, said, test.fired, test.took)
			}
		})
	}
	synctest.Test(t, func(t *testing.T) {
		err := new(Client).retryWhileBusy(t.Context(), func() error { return busy })
		if problem := new(home.Problem); !errors.As(err, &problem) || problem.Next == "" ||
			!strings.Contains(err.Error(),
				"the agent was still busy after 7 attempts in 6.3s: too many events at once") {
			t.Errorf("got %v, want a problem with the next step", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), busyPause/2)
		defer cancel()
		if err := new(Client).retryWhileBusy(ctx, func() error { return busy }); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("when there is no time left: got %v", err)
		}
	})
}

// failingAgent is an agent that answers PrepareEvent, and fails FireEvent with err.
type failingAgent struct {
	secgossipv1connect.AgentServiceClient
	err error
}

func (failingAgent) PrepareEvent(context.Context, *secgossipv1.PrepareEventRequest) (*secgossipv1.PrepareEventResponse, error) {
	return new(secgossipv1.PrepareEventResponse), nil
}

func (m failingAgent) FireEvent(context.Context, *secgossipv1.FireEventRequest) (*secgossipv1.FireEventResponse, error) {
	return nil, m.err
}

// The caller needs the ID, because firing a sent event again would run it twice.
func TestUnansweredEventHasAnID(t *testing.T) {
	at := homedir.Home(filepath.Join(t.TempDir(), "home"))
	if err := at.Init(t.Context(), homedir.InitRequest{
		Cluster: "demo", Node: "web-1", Passphrase: []byte("correct horse battery staple"), WorkFactor: 15,
	}, time.Now()); err != nil {
		t.Fatal(err)
	}
	operator, err := home.Home(at).LoadClient()
	if err != nil {
		t.Fatal(err)
	}
	for what, test := range map[string]struct {
		err  error
		sent bool
	}{
		"no answer": {connect.NewError(connect.CodeDeadlineExceeded, "no answer"), true},
		"refused":   {remoteError(connect.CodePermissionDenied, "no"), false},
	} {
		agent := New(operator, DefaultAddr)
		agent.AgentServiceClient = failingAgent{err: test.err}
		event, err := agent.Fire(t.Context(), rpcauth.EventRequest{Name: "deploy"})
		if !errors.Is(err, test.err) || (event.ID != "") != test.sent {
			t.Errorf("%s: got event %q and %v", what, event.ID, err)
		}
	}
}

// remoteError returns an error that the agent sent.
func remoteError(code connect.Code, message string) error {
	return connect.NewError(code, message).WithRemote()
}

var errAny = errors.New("an error")

func TestBusyWaitEndsAtItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		busy, deadline := remoteError(connect.CodeResourceExhausted, "too many"), time.Now().Add(time.Minute)
		err := repeatWhileBusy(t.Context(), await.NewLimit(time.Minute), func() error { return busy })
		if err != busy || !time.Now().Equal(deadline) {
			t.Errorf("got %v at %v, want the refusal at %v", err, time.Now(), deadline)
		}
	})
}
