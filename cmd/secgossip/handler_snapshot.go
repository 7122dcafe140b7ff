package main

import (
	"context"
	"errors"
	"os"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/runs/snapshot"
)

// snapshotVariable is the environment variable with the path of the cluster snapshot that the agent gives to
// a handler.
const snapshotVariable = "SECGOSSIP_MEMBERS"

// isHandlerWithoutClient reports whether this command runs in a handler that has no client, and therefore
// cannot call an agent.
func (e *env) isHandlerWithoutClient() bool {
	return os.Getenv(snapshotVariable) != "" && e.homeDir == "" && os.Getenv("SECGOSSIP_HOME") == ""
}

// errHandlerHasNoClient is returned if a handler without a client runs a command that must call the agent.
var errHandlerHasNoClient = problem.New(
	errors.New("this handler has no client: it can only ask for `members` and `info`"),
	"set `client` in the handler's settings")

// callAgentOrSnapshot runs f, which may only list members and get statistics. In a handler without a client, the
// responses come from the agent's snapshot.
func (e *env) callAgentOrSnapshot(ctx context.Context, f func(ctx context.Context, s *session.Session) error) error {
	if e.isHandlerWithoutClient() {
		return e.callWith(ctx, openSnapshot, f)
	}
	if socket := e.ownSocket(); socket != "" {
		return e.callWith(ctx, func() (*session.Session, error) { return e.connectToHost(socket), nil }, f)
	}
	return e.callWithSocket(ctx, f)
}

// openSnapshot returns a session that answers from the snapshot of a handler.
func openSnapshot() (*session.Session, error) {
	read, err := snapshot.Read(os.Getenv(snapshotVariable))
	return &session.Session{Client: &client.Client{AgentServiceClient: snapshotClient{snapshot: read}}}, err
}

// snapshotClient is an RPC client that answers ListMembers and GetInfo from a snapshot. It implements no
// other call.
type snapshotClient struct {
	secgossipv1connect.AgentServiceClient
	snapshot snapshot.Snapshot
}

// ListMembers returns all members and ignores the filter, because the caller applies the filter itself.
func (c snapshotClient) ListMembers(
	context.Context, *secgossipv1.ListMembersRequest,
) (*secgossipv1.ListMembersResponse, error) {
	answer := new(secgossipv1.ListMembersResponse)
	for _, m := range c.snapshot.Members {
		answer.Members = append(answer.Members, &secgossipv1.Member{
			Name: m.Name, Addr: m.Addr, Port: uint32(m.Port), Status: m.Status, State: m.State, Tags: m.Tags,
		})
	}
	return answer, nil
}

// GetInfo returns the sections that the snapshot contains.
func (c snapshotClient) GetInfo(context.Context, *secgossipv1.GetInfoRequest) (*secgossipv1.GetInfoResponse, error) {
	answer := &secgossipv1.GetInfoResponse{Sections: make(map[string]*secgossipv1.InfoSection)}
	for name, values := range c.snapshot.Info {
		answer.Sections[name] = &secgossipv1.InfoSection{Values: values}
	}
	return answer, nil
}
