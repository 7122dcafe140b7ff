package session

import (
	"context"
	"os"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/runs/snapshot"
)

// SnapshotVariable is the environment variable with the path of the cluster snapshot that the agent gives to
// a handler.
const SnapshotVariable = "SECGOSSIP_MEMBERS"

// OpenSnapshot returns a session that answers from the snapshot of a handler.
func OpenSnapshot() (*Session, error) {
	read, err := snapshot.Read(os.Getenv(SnapshotVariable))
	return &Session{Client: &client.Client{AgentServiceClient: snapshotClient{snapshot: read}}}, err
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
