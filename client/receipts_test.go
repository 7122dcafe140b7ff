package client_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/rpcauth"
)

// lateAgent accepts an event only after a call of FollowEvent has begun.
type lateAgent struct {
	secgossipv1connect.AgentServiceClient
	delay    time.Duration // additional time before the agent accepts an event
	firstErr error         // answer to the first call of FireEvent, or nil

	firstFollow    chan struct{} // closed when the first call of FollowEvent has begun
	follows, fires atomic.Int32
}

func (a *lateAgent) FollowEvent(ctx context.Context, req *secgossipv1.FollowEventRequest) (
	secgossipv1connect.AgentServiceFollowEventClientStream, error,
) {
	if a.follows.Add(1) == 1 {
		defer close(a.firstFollow)
	}
	return a.AgentServiceClient.FollowEvent(ctx, req)
}

func (a *lateAgent) FireEvent(ctx context.Context, req *secgossipv1.FireEventRequest) (
	*secgossipv1.FireEventResponse, error,
) {
	select {
	case <-a.firstFollow:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if a.fires.Add(1) == 1 && a.firstErr != nil {
		return nil, a.firstErr
	}
	time.Sleep(a.delay)
	return a.AgentServiceClient.FireEvent(ctx, req)
}

func TestEarlyCallForReceiptsMissesNoHost(t *testing.T) {
	if testing.Short() {
		t.Skip("must outlast the limit of a wait")
	}
	dir := startAgent(t)
	for name, tc := range map[string]struct {
		agent   *lateAgent
		limit   time.Duration
		follows int32
	}{
		"prompt agent": {&lateAgent{}, time.Minute, 1},
		"busy agent":   {&lateAgent{firstErr: errCrowded}, time.Minute, 2},
		"slow agent":   {&lateAgent{delay: 2500 * time.Millisecond}, 2 * time.Second, 2},
	} {
		t.Run(name, func(t *testing.T) {
			agent := openClient(t, dir)
			tc.agent.AgentServiceClient, tc.agent.firstFollow = agent.AgentServiceClient, make(chan struct{})
			agent.AgentServiceClient = tc.agent
			options, begun := client.WaitOptions{Limit: tc.limit, SkipHandlers: true}, time.Now()
			event, err := agent.FireForWait(t.Context(), rpcauth.EventRequest{Name: "deploy"}, options)
			if err != nil {
				t.Fatal(err)
			}
			isPrompt := time.Since(begun) < time.Second // an overloaded machine may need a second call
			hosts, err := agent.WaitWith(t.Context(), event, options)
			if err != nil || len(hosts) != 1 || hosts[0].State != client.StateUnknown {
				t.Errorf("got %+v, %v, want the receipt of web-1", hosts, err)
			}
			if got := tc.agent.follows.Load(); got < tc.follows || (got > tc.follows && isPrompt) {
				t.Errorf("got %d calls of FollowEvent, want %d", got, tc.follows)
			}
		})
	}
}

// oneSlotAgent has room for only one call, and gives it to the call for receipts.
type oneSlotAgent struct {
	secgossipv1connect.AgentServiceClient
	followEnded chan struct{}
}

func (a *oneSlotAgent) FollowEvent(ctx context.Context, _ *secgossipv1.FollowEventRequest) (
	secgossipv1connect.AgentServiceFollowEventClientStream, error,
) {
	<-ctx.Done()
	close(a.followEnded)
	return secgossipv1connect.AgentServiceFollowEventClientStream{}, ctx.Err()
}

func (a *oneSlotAgent) FireEvent(ctx context.Context, req *secgossipv1.FireEventRequest) (
	*secgossipv1.FireEventResponse, error,
) {
	select {
	case <-a.followEnded:
		return a.AgentServiceClient.FireEvent(ctx, req)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestEarlyCallForReceiptsMakesRoomForItsEvent(t *testing.T) {
	agent := openClient(t, startAgent(t))
	agent.AgentServiceClient = &oneSlotAgent{agent.AgentServiceClient, make(chan struct{})}
	options := client.WaitOptions{Limit: time.Second}
	if _, err := agent.FireForWait(t.Context(), rpcauth.EventRequest{Name: "deploy"}, options); err != nil {
		t.Errorf("got %v, expected an accepted event", err)
	}
}
