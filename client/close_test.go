package client

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/rpcauth"
)

// silentAgent is an agent that never answers PrepareEvent.
type silentAgent struct{ *eventAgent }

func (silentAgent) PrepareEvent(ctx context.Context, _ *secgossipv1.PrepareEventRequest) (*secgossipv1.PrepareEventResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// If the agent does not answer, each caller waits only for its own timeout, regardless of other callers.
func TestFireEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, agent := newEventAgent(t, nil)
		client.AgentServiceClient = silentAgent{agent}
		begun := time.Now()
		fire := func(ctx context.Context, want time.Duration) {
			_, err := client.Fire(ctx, rpcauth.EventRequest{Name: "deploy"})
			if took := time.Since(begun); !errors.Is(err, context.DeadlineExceeded) || took != want {
				t.Errorf("got %v after %v, want the end of the context after %v", err, took, want)
			}
		}
		var firing sync.WaitGroup
		for range 5 {
			firing.Go(func() { fire(t.Context(), DefaultTimeout) })
		}
		firing.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			fire(ctx, time.Second)
		})
		firing.Wait()
	})
}

// For tests, programs may build a Client that has only the API calls and no identity.
func TestClientWithoutAnIdentityFiresNothing(t *testing.T) {
	for what, client := range map[string]*Client{"of a host": OpenSocket("agent.sock"), "made by hand": new(Client)} {
		if _, err := client.Fire(t.Context(), rpcauth.EventRequest{Name: "deploy"}); err == nil || errors.Is(err, ErrClosed) {
			t.Errorf("%s: got %v, want that a client is missing", what, err)
		}
	}
}

// A slow renewal must not block a caller whose context has ended.
func TestFireEndsWithItsContextDuringARenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _ := newEventAgent(t, nil)
		client.renewals.isRequested, client.renewals.attemptDone = true, make(chan struct{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for _, fire := range []func(context.Context, rpcauth.EventRequest) (Event, error){client.Fire, client.fireAlone} {
			begun := time.Now()
			fire(ctx, rpcauth.EventRequest{Name: "deploy"})
			if time.Since(begun) > time.Second {
				t.Errorf("it ended after %v, want a second at most", time.Since(begun))
			}
		}
	})
}

// Close erases the key, so queued events can no longer be signed.
func TestQueuedEventFailsWithErrClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, agent := newEventAgent(t, nil)
		var firing sync.WaitGroup
		errs := make([]error, 3)
		for i := range errs {
			firing.Go(func() { _, errs[i] = client.Fire(t.Context(), rpcauth.EventRequest{Name: "deploy"}) })
		}
		synctest.Wait() // the first event is in flight, and the other two are queued
		client.Close()
		firing.Wait()
		closed := 0
		for _, err := range errs {
			if errors.Is(err, ErrClosed) {
				closed++
			}
		}
		if closed != 2 || len(agent.acceptedPayloads) != 1 {
			t.Errorf("got %v, and the agent took %d events; want ErrClosed for all but the one that it took", errs, len(agent.acceptedPayloads))
		}
		if _, err := client.Fire(t.Context(), rpcauth.EventRequest{Name: "deploy"}); !errors.Is(err, ErrClosed) {
			t.Errorf("after Close: got %v, want ErrClosed", err)
		}
	})
}
