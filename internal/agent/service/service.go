// Package service implements the agent's RPC procedures, which are defined in api/secgossip/v1.
//
// [New] returns the service. It translates each call into calls to the gossip node or to the runner, the
// process that runs the handlers. Before a call arrives here, the authorization gate of package rpcauth has
// checked the caller's certificate, token and grants (permissions).
//
// [Hub] distributes events to the streams of clients. [AnswerForwarder] forwards the responses of handlers to
// the node.
package service

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/logs"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/internal/limit/slots"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// Config holds the parts of the agent that the service uses.
type Config struct {
	Node     *secgossip.Node
	Runner   Runner
	Trust    *pki.Trust
	Verifier *rpcauth.Verifier
	Streams  *Hub
	Logs     *logs.Hub
	Layers   []handler.Layer // sandbox mechanisms that confine this process
	Logger   *slog.Logger

	Context context.Context // cancelled when the agent stops
	LeaveCh <-chan struct{} // closed when the node has left
	Process
}

// Process is the network process, in which the service runs.
type Process interface {
	Tags() map[string]string
	// SetTags changes the node's tags and returns all of them.
	SetTags(set map[string]string, deleted []string) (map[string]string, error)

	Providers() map[string]string // status of each discovery provider
	Counters() map[string]uint64  // counters of the RPC listener
	CoalescedCount() uint64       // number of events superseded by a later event

	// StartLeaving makes the agent leave the cluster and then stop. It is called at most once.
	StartLeaving()
	// ListEnrollments returns the enrollments of all keepers, and the names of the keepers that did not answer. It
	// works only on a keeper.
	ListEnrollments(ctx context.Context) (all enrollments.List, silent []string, err error)
	// Audit records an authorization decision and the name that the call affects.
	Audit(r rpcauth.AuditRecord, about string)
	// Background runs a function that must outlive its call, and the agent waits for that function. Background
	// returns false if the agent is stopping.
	Background(func()) bool
}

// service implements the AgentService of api/secgossip/v1.
type service struct {
	secgossipv1connect.UnimplementedAgentServiceHandler
	Config
	leaveOnce sync.Once
	probeMu   sync.Mutex // held during ProbeMembers

	changeStreams *slots.Quota[[32]byte] // calls of FollowChanges, by client
}

// New returns the RPC service for a running agent.
func New(config Config) secgossipv1connect.AgentServiceHandler {
	return &service{Config: config, changeStreams: slots.NewQuota[[32]byte](maxChangeStreams, maxChangeStreams/2)}
}

// toRPCError converts an error of the gossip node to an RPC error with a suitable code. It logs unexpected errors.
func (s *service) toRPCError(err error) error {
	code := connect.CodeInternal
	switch {
	case errors.Is(err, rpcauth.ErrGrant), errors.Is(err, secgossip.ErrNotYours):
		code = connect.CodePermissionDenied
	case errors.Is(err, secgossip.ErrClosed):
		code = connect.CodeUnavailable
	case errors.Is(err, secgossip.ErrNoQuery):
		code = connect.CodeNotFound
	case errors.Is(err, secgossip.ErrDuplicate):
		code = connect.CodeAlreadyExists
	case errors.Is(err, secgossip.ErrBusy), errors.Is(err, secgossip.ErrUnwritten),
		errors.Is(err, secgossip.ErrChoosing):
		code = connect.CodeResourceExhausted
	case errors.Is(err, secgossip.ErrNotKeeper), errors.Is(err, secgossip.ErrNoEpoch),
		errors.Is(err, secgossip.ErrRotating), errors.Is(err, secgossip.ErrClock), errors.Is(err, secgossip.ErrStale),
		errors.Is(err, secgossip.ErrTogether), errors.Is(err, secgossip.ErrPunctuation):
		code = connect.CodeFailedPrecondition
	case errors.Is(err, secgossip.ErrStep), errors.Is(err, secgossip.ErrRevoke),
		errors.Is(err, secgossip.ErrRevocations):
		code = connect.CodeOutOfRange
	case errors.Is(err, secgossip.ErrTooLarge), errors.Is(err, secgossip.ErrPayload), errors.Is(err, errFollowTimeout),
		errors.Is(err, secgossip.ErrOrigin), errors.Is(err, errQueryID), isInvalidSignedMessage(err):
		code = connect.CodeInvalidArgument
	default:
		s.Logger.Error("rpc failed", "error", err)
	}
	return connect.NewError(code, err.Error())
}

// isInvalidSignedMessage reports whether err means that a signed event or query is malformed, outside its
// validity period or not trusted.
func isInvalidSignedMessage(err error) bool {
	for _, target := range []error{
		rpcauth.ErrMalformed, rpcauth.ErrSignature, rpcauth.ErrExpired,
		rpcauth.ErrNotYetValid, rpcauth.ErrUnknownSigner,
		pki.ErrRevoked, pki.ErrSignerRevoked,
	} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

// Leave makes the node leave the cluster and waits until the leave has been announced. The caller may then
// switch the host off.
func (s *service) Leave(ctx context.Context, _ *secgossipv1.LeaveRequest) (*secgossipv1.LeaveResponse, error) {
	s.leaveOnce.Do(s.StartLeaving)
	select {
	case <-s.LeaveCh:
		return new(secgossipv1.LeaveResponse), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-s.Context.Done():
	}
	select {
	case <-s.LeaveCh: // the agent stops right after leaving, so both may be ready
		return new(secgossipv1.LeaveResponse), nil
	default:
		return nil, connect.NewError(connect.CodeUnavailable,
			"the agent was stopped before the cluster knew that it leaves")
	}
}
