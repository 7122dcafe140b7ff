package main

import (
	"cmp"
	"context"
	"os"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/rpcauth"
)

// ownSocket returns the socket of the home's agent if the user may open it and has named no other agent. Otherwise it
// returns an empty string. A call through the socket needs half the time of a call by TLS.
func (e *env) ownSocket() string {
	if e.rpcAddr != "" || os.Getenv(serfAddrVariable) != "" || e.timeout <= 0 { // connect reports a wrong timeout
		return ""
	}
	at, err := e.home()
	// Another address on this host may belong to a second agent, or to a tunnel.
	if err != nil || at.HasClientAlone() || cmp.Or(at.ClientRPCAddr(), defaultRPC) != defaultRPC {
		return ""
	}
	// Only the agent of this home listens in the home. If it answers there, the settings need not be read.
	if socket := at.DefaultStateDir().Socket(); client.CheckSocket(socket) == nil {
		return socket
	}
	if socket := e.hostSocket(); client.CheckSocket(socket) == nil {
		return socket
	}
	return ""
}

// useHostSocket sends the calls of hostCalls through the local agent's socket, unless the client is an admin.
// This helps only a user who may open the socket, and the audit log records that user. All other calls still
// use the client.
func (s *session) useHostSocket(hostSocket func() string) {
	if !s.isLocalAgent || s.isGranted(rpcauth.Admin) {
		return
	}
	socket := hostSocket()
	if client.CheckSocket(socket) != nil {
		return
	}
	s.host = client.OpenSocket(socket)
	s.AgentServiceClient = hostCalls{s.AgentServiceClient, s.host}
}

// isUnknownProcedure reports whether err means that the agent is too old for a procedure of hostCalls. On its
// socket, an agent answers an unknown procedure with "permission denied".
func (s *session) isUnknownProcedure(err error) bool {
	usesSocket := s.host != nil || s.operator == nil
	code := connect.CodeOf(err)
	return code == connect.CodeUnimplemented || usesSocket && code == connect.CodePermissionDenied
}

// Close closes all connections of the session.
func (s *session) Close() {
	s.Client.Close()
	if s.host != nil {
		s.host.Close()
	}
}

// hostCalls is an RPC client that uses the host socket for the calls that need no client identity. All other
// calls go through the embedded client.
type hostCalls struct {
	secgossipv1connect.AgentServiceClient
	host secgossipv1connect.AgentServiceClient
}

func (c hostCalls) ListMembers(ctx context.Context, r *secgossipv1.ListMembersRequest) (*secgossipv1.ListMembersResponse, error) {
	return c.host.ListMembers(ctx, r)
}

func (c hostCalls) GetInfo(ctx context.Context, r *secgossipv1.GetInfoRequest) (*secgossipv1.GetInfoResponse, error) {
	return c.host.GetInfo(ctx, r)
}

func (c hostCalls) EstimateRoundTrip(ctx context.Context, r *secgossipv1.EstimateRoundTripRequest) (*secgossipv1.EstimateRoundTripResponse, error) {
	return c.host.EstimateRoundTrip(ctx, r)
}

func (c hostCalls) ListKeys(ctx context.Context, r *secgossipv1.ListKeysRequest) (*secgossipv1.ListKeysResponse, error) {
	return c.host.ListKeys(ctx, r)
}

func (c hostCalls) ListRevocations(ctx context.Context, r *secgossipv1.ListRevocationsRequest) (*secgossipv1.ListRevocationsResponse, error) {
	return c.host.ListRevocations(ctx, r)
}

func (c hostCalls) ListHandlers(ctx context.Context, r *secgossipv1.ListHandlersRequest) (*secgossipv1.ListHandlersResponse, error) {
	return c.host.ListHandlers(ctx, r)
}

func (c hostCalls) ListRuns(ctx context.Context, r *secgossipv1.ListRunsRequest) (*secgossipv1.ListRunsResponse, error) {
	return c.host.ListRuns(ctx, r)
}

func (c hostCalls) Reload(ctx context.Context, r *secgossipv1.ReloadRequest) (*secgossipv1.ReloadResponse, error) {
	return c.host.Reload(ctx, r)
}

func (c hostCalls) ProbeMembers(ctx context.Context, r *secgossipv1.ProbeMembersRequest) (*secgossipv1.ProbeMembersResponse, error) {
	return c.host.ProbeMembers(ctx, r)
}

func (c hostCalls) ListProblems(ctx context.Context, r *secgossipv1.ListProblemsRequest) (*secgossipv1.ListProblemsResponse, error) {
	return c.host.ListProblems(ctx, r)
}
