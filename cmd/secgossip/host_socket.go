package main

import (
	"cmp"
	"context"
	"os"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/rpcauth"
)

// ownSocket returns the socket of the home's agent if the user may open it and has named no other agent. Otherwise it
// returns an empty string. A call through the socket needs half the time of a call by TLS.
func (e *env) ownSocket() string {
	if e.rpcAddr != "" || os.Getenv(serfAddrVariable) != "" || e.timeout <= 0 { // e.connect reports an invalid timeout
		return ""
	}
	home, err := e.home()
	// Another address on this host may belong to a second agent, or to a tunnel.
	if err != nil || home.HasClientAlone() || cmp.Or(home.ClientRPCAddr(), defaultRPC) != defaultRPC {
		return ""
	}
	// Only the agent of this home listens in the home. If it answers there, the settings need not be read.
	if socket := home.DefaultStateDir().Socket(); client.CheckSocket(socket) == nil {
		return socket
	}
	if socket := e.hostSocket(); client.CheckSocket(socket) == nil {
		return socket
	}
	return ""
}

// askLocalRPCAddr returns the RPC address of the home's agent, if the session has called the default address and that
// agent listens elsewhere. Otherwise it returns an empty string.
func (s *session) askLocalRPCAddr() string {
	if s.addr != defaultRPC || s.ownSocket == nil || s.ownSocket() == "" {
		return ""
	}
	host := client.OpenSocket(s.ownSocket())
	defer host.Close()
	info, _ := rpc.CallWithTimeout(context.Background(), time.Second, host.GetInfo, new(secgossipv1.GetInfoRequest))
	if addr := info.GetSections()["agent"].GetValues()["rpc_addr"]; addr != defaultRPC {
		return addr
	}
	return ""
}

// useHostSocket sends the calls of socketCalls through the local agent's socket, unless the client is an admin.
// This helps only a user who may open the socket, and the audit log records that user. All other calls still use
// the client.
func (s *session) useHostSocket(hostSocket func() string) {
	if !s.isLocalAgent || s.isGranted(rpcauth.Admin) {
		return
	}
	socket := hostSocket()
	if client.CheckSocket(socket) != nil {
		return
	}
	s.host = client.OpenSocket(socket)
	s.AgentServiceClient = socketRoutingClient{s.host, clientCalls{s.AgentServiceClient}}
}

// connectWithGrant is like connectWithSocket. If the client calls the local agent and has no grant for any of the
// verbs, the session uses only the host socket.
func (e *env) connectWithGrant(verbs ...rpcauth.Verb) (*session, error) {
	s, err := e.connectWithSocket()
	if err != nil || s.host == nil || s.isGranted(verbs...) {
		return s, err
	}
	s.Close()
	return e.connectToHost(e.hostSocket()), nil
}

// isUnknownProcedure reports whether err means that the agent is too old for a procedure of socketCalls. On its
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

// socketRoutingClient is an RPC client that sends socketCalls through the host socket, and all other calls through the
// client. The methods of socketCalls take precedence, because Go selects the method that is embedded least deeply.
type socketRoutingClient struct {
	socketCalls
	clientCalls
}

// clientCalls holds the connection that has a client identity.
type clientCalls struct {
	secgossipv1connect.AgentServiceClient
}

// socketCalls is the set of calls that need no client identity.
type socketCalls interface {
	ListMembers(context.Context, *secgossipv1.ListMembersRequest) (*secgossipv1.ListMembersResponse, error)
	GetInfo(context.Context, *secgossipv1.GetInfoRequest) (*secgossipv1.GetInfoResponse, error)
	EstimateRoundTrip(
		context.Context, *secgossipv1.EstimateRoundTripRequest,
	) (*secgossipv1.EstimateRoundTripResponse, error)
	ListKeys(context.Context, *secgossipv1.ListKeysRequest) (*secgossipv1.ListKeysResponse, error)
	ListRevocations(context.Context, *secgossipv1.ListRevocationsRequest) (*secgossipv1.ListRevocationsResponse, error)
	ListHandlers(context.Context, *secgossipv1.ListHandlersRequest) (*secgossipv1.ListHandlersResponse, error)
	ListRuns(context.Context, *secgossipv1.ListRunsRequest) (*secgossipv1.ListRunsResponse, error)
	Reload(context.Context, *secgossipv1.ReloadRequest) (*secgossipv1.ReloadResponse, error)
	ProbeMembers(context.Context, *secgossipv1.ProbeMembersRequest) (*secgossipv1.ProbeMembersResponse, error)
	ListProblems(context.Context, *secgossipv1.ListProblemsRequest) (*secgossipv1.ListProblemsResponse, error)
}
