// Package service answers the calls of clients: each procedure of the RPC, and the streams
// that show them what happens.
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
	"github.com/secgossip/secgossip/internal/enrollments"
	"github.com/secgossip/secgossip/internal/logs"
	"github.com/secgossip/secgossip/internal/runnerclient"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// Config is what the service needs of the agent around it.
type Config struct {
	Node     *secgossip.Node
	Runner   *runnerclient.Runner
	Trust    *pki.Trust
	Verifier *rpcauth.Verifier
	Streams  *Hub
	Logs     *logs.Hub
	Layers   []handler.Layer // what confines this process
	Logger   *slog.Logger

	// What GetInfo shows besides.
	Tags      func() map[string]string
	Providers func() map[string]string // how each provider is doing
	Counters  func() map[string]uint64 // of the listener for clients
	Coalesced func() uint64            // events replaced by a later one

	// SetTags changes the node's tags and returns all of them.
	SetTags func(set map[string]string, deleted []string) (map[string]string, error)

	// StartLeaving has the agent leave the cluster and then stop; it is called once at most.
	// Left is closed once the cluster knows.
	StartLeaving func()
	Left         <-chan struct{}

	// Enrolled returns whom the keepers have let in, and by name those that do not say it now. The agent must be a
	// keeper's.
	Enrolled func(ctx context.Context) (all enrollments.List, silent []string, err error)

	// Audit writes down a decision, and whom it was about.
	Audit func(r rpcauth.AuditRecord, about string)

	// Context ends with the agent. Background runs what must outlive a call, and reports
	// false when the agent is stopping; the agent waits for it.
	Context    context.Context
	Background func(func()) bool
}

// service answers the calls of api/secgossip/v1. The gate has already checked each
// caller's certificate, token and grant.
type service struct {
	secgossipv1connect.UnimplementedAgentServiceHandler
	Config
	leaveOnce sync.Once
	probeMu   sync.Mutex // held while members are asked whether they reach this node
}

// New returns the service of an agent that runs.
func New(config Config) secgossipv1connect.AgentServiceHandler { return &service{Config: config} }

// rpcError gives an error of the gossip core the code that tells a client what to do.
func (s *service) rpcError(err error) error {
	code := connect.CodeInternal
	switch {
	case errors.Is(err, rpcauth.ErrGrant), errors.Is(err, secgossip.ErrNotYours):
		code = connect.CodePermissionDenied
	case errors.Is(err, secgossip.ErrNoQuery):
		code = connect.CodeNotFound
	case errors.Is(err, secgossip.ErrDuplicate):
		code = connect.CodeAlreadyExists
	case errors.Is(err, secgossip.ErrBusy), errors.Is(err, secgossip.ErrUnwritten), errors.Is(err, secgossip.ErrChoosing):
		code = connect.CodeResourceExhausted
	case errors.Is(err, secgossip.ErrNotKeeper), errors.Is(err, secgossip.ErrNoEpoch),
		errors.Is(err, secgossip.ErrRotating), errors.Is(err, secgossip.ErrClock), errors.Is(err, secgossip.ErrStale), errors.Is(err, secgossip.ErrTogether), errors.Is(err, secgossip.ErrPunctuation):
		code = connect.CodeFailedPrecondition
	case errors.Is(err, secgossip.ErrStep), errors.Is(err, secgossip.ErrRevoke), errors.Is(err, secgossip.ErrRevocations):
		code = connect.CodeOutOfRange
	case errors.Is(err, secgossip.ErrTooLarge), errors.Is(err, secgossip.ErrPayload), errors.Is(err, errFollowTimeout), errors.Is(err, secgossip.ErrOrigin), errors.Is(err, errQueryID), isInvalidSignedMessage(err):
		code = connect.CodeInvalidArgument
	default:
		s.Logger.Error("rpc failed", "error", err)
	}
	return connect.NewError(code, err.Error())
}

// isInvalidSignedMessage reports whether an event or query itself is at fault.
func isInvalidSignedMessage(err error) bool {
	for _, target := range []error{
		rpcauth.ErrMalformed, rpcauth.ErrSignature, rpcauth.ErrExpired, rpcauth.ErrNotYetValid, rpcauth.ErrUnknownSigner,
		pki.ErrRevoked, pki.ErrSignerRevoked,
	} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

// Leave returns once the cluster knows that this node has left. The caller may then switch
// the host off.
func (s *service) Leave(ctx context.Context, _ *secgossipv1.LeaveRequest) (*secgossipv1.LeaveResponse, error) {
	s.leaveOnce.Do(s.StartLeaving)
	select {
	case <-s.Left:
		return new(secgossipv1.LeaveResponse), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-s.Context.Done():
	}
	select {
	case <-s.Left: // the agent stops right after that
		return new(secgossipv1.LeaveResponse), nil
	default:
		return nil, connect.NewError(connect.CodeUnavailable, "the agent was stopped before the cluster knew that it leaves")
	}
}
