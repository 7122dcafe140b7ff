package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/runs/verdict"
	"github.com/secgossip/secgossip/rpcauth"
)

// oldAgent answers like an agent that does not know the queries for results. It counts the requests that start jobs.
type oldAgent struct {
	secgossipv1connect.AgentServiceClient
	firedCount int
}

func (*oldAgent) PrepareEvent(context.Context, *secgossipv1.PrepareEventRequest) (*secgossipv1.PrepareEventResponse, error) {
	return new(secgossipv1.PrepareEventResponse), nil
}

func (*oldAgent) PrepareQuery(context.Context, *secgossipv1.PrepareQueryRequest) (*secgossipv1.PrepareQueryResponse, error) {
	return &secgossipv1.PrepareQueryResponse{Node: "web-1"}, nil
}

func (a *oldAgent) FireEvent(ctx context.Context, req *secgossipv1.FireEventRequest) (*secgossipv1.FireEventResponse, error) {
	a.firedCount++
	return a.AgentServiceClient.FireEvent(ctx, req)
}

func TestClientThatWouldWaitFiresNothingAtAnOldAgent(t *testing.T) {
	c, req := openClient(t, startAgent(t)), rpcauth.EventRequest{Name: "deploy"}
	agent := &oldAgent{AgentServiceClient: c.AgentServiceClient}
	c.AgentServiceClient = agent
	_, waitErr := c.FireForWait(t.Context(), req, client.WaitOptions{})
	_, rolloutErr := c.FireRolling(t.Context(), req, client.RolloutOptions{})
	for _, err := range []error{waitErr, rolloutErr} {
		if err == nil || !strings.Contains(err.Error(), "too old") || agent.firedCount > 0 {
			t.Errorf("got %v and %d events, expected a refusal and none", err, agent.firedCount)
		}
	}
	event, err := c.Fire(t.Context(), req)
	if err != nil {
		t.Fatalf("without a wait: got %v, expected no error", err)
	}
	if _, err := c.Wait(t.Context(), event); !errors.Is(err, verdict.ErrOutdated) {
		t.Errorf("a later wait: got %v, expected %v", err, verdict.ErrOutdated)
	}
}

func TestAgentRefusesAnUnknownBuiltinQuery(t *testing.T) {
	dir := startAgent(t)
	operator, err := homedir.Home(dir).Client().Load(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer operator.Key.Destroy()
	c, now := openClient(t, dir), time.Now()
	token, err := c.SigningToken(t.Context(), now)
	if err != nil {
		t.Fatal(err)
	}
	for name, expected := range map[string]connect.Code{"_outcome": connect.CodeFailedPrecondition, "-x": connect.CodeInvalidArgument} {
		ms := now.UnixMilli()
		body := map[int]any{1: make([]byte, 16), 2: name, 5: ms, 6: ms, 7: ms + 5000, 9: token, 12: 5000, 13: "web-1"}
		raw, _ := cose.SignBody(operator.Key, cose.Context("secgossip/1 query", operator.Trust.Cluster()), body)
		stream, err := c.AskQuery(t.Context(), &secgossipv1.AskQueryRequest{Query: raw})
		if err == nil {
			_, err = stream.Receive()
			stream.Close()
		}
		asksForUpgrade := strings.Contains(fmt.Sprint(err), "upgrade")
		if connect.CodeOf(err) != expected || asksForUpgrade != (name == "_outcome") {
			t.Errorf("%s: got %v, expected the code %v", name, err, expected)
		}
	}
}

func TestNamedHostWithoutTheJobFailsTheCheck(t *testing.T) {
	f := startFleet(t, 1)
	hasJob := fmt.Sprintf("web-%059d", 0)
	for nodes, isSuccess := range map[string]bool{"": true, hasJob: true, hasJob + " web-1": false} {
		event, err := f.agent.Fire(t.Context(), rpcauth.EventRequest{Name: "deploy", Nodes: strings.Fields(nodes)})
		if err != nil {
			t.Fatal(err)
		}
		hosts, err := f.agent.Wait(t.Context(), event)
		if err != nil {
			t.Fatal(err)
		}
		if err := client.CheckResults(hosts); (err == nil) != isSuccess {
			t.Errorf("for %q: got %v from %+v, expected a success: %t", nodes, err, hosts, isSuccess)
		}
	}
}
