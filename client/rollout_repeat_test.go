package client_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/client"
)

// readOnlyAgent refuses values, like an agent whose keepers cannot write.
type readOnlyAgent struct {
	secgossipv1connect.AgentServiceClient
}

func (readOnlyAgent) SetValue(context.Context, *secgossipv1.SetValueRequest) (*secgossipv1.SetValueResponse, error) {
	return nil, connect.NewError(connect.CodeFailedPrecondition, "the disk is full").WithRemote()
}

func TestRolloutSucceedsWhenAKeeperCanWriteAgain(t *testing.T) {
	f := startFleet(t, 1)
	healthy := f.agent.AgentServiceClient
	f.agent.AgentServiceClient = readOnlyAgent{healthy}
	_, err := f.agent.SetRolling(t.Context(), "deploy", []byte("v1"), client.RolloutOptions{Limit: 3 * time.Second})
	const want = "no keeper stored the value"
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Fatalf("got %v, want %q", err, want)
	}
	f.agent.AgentServiceClient = healthy
	f.rollOut(t, 1)
}
