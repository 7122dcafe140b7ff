package service

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/rpcauth"
)

// spreadTimeout limits how long TakeTrustList waits for confirmations from members.
const spreadTimeout = 20 * time.Second

// TakeTrustList accepts a trust list and distributes it to the members. The root key's signature authorizes the
// list, not the caller. A request without a list prepares a recovery. TakeTrustList then writes the member records
// to disk, and returns all values that the caller may read. The command shows these values, because a trust list
// may invalidate them.
func (s *service) TakeTrustList(ctx context.Context, req *secgossipv1.TakeTrustListRequest) (*secgossipv1.TakeTrustListResponse, error) {
	if len(req.GetList()) == 0 {
		s.Node.SaveRecords()
		return &secgossipv1.TakeTrustListResponse{Values: s.readableValues(ctx)}, nil
	}
	if err := s.Node.TakeTrustList(req.GetList(), req.GetRevocations()); err != nil {
		return nil, s.toRPCError(err)
	}
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	spread := s.Node.SpreadTrustList(ctx, req.GetWaitFor())
	return &secgossipv1.TakeTrustListResponse{Confirmed: spread.Confirmed, Older: spread.Older, Missing: spread.Missing}, nil
}

// awaitTrustList returns an error unless this keeper has the trust list under which the caller's token was
// issued. Invitations and evictions that the keeper signs without that list would be invalid.
func (s *service) awaitTrustList(ctx context.Context, caller *rpcauth.Principal) error {
	switch err := s.Node.AwaitTrustList(ctx, caller.Token); {
	case errors.Is(err, rpcauth.ErrUnknownList):
		return connect.NewError(connect.CodeFailedPrecondition, err.Error()+": try again when it has reached a member that has the list")
	case err != nil:
		return connect.NewError(connect.CodeUnauthenticated, err.Error())
	}
	return nil
}
