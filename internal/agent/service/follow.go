package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/rpcauth"
)

var errFollowTimeout = errors.New("must be between 1 ms and 1 h")

// FollowEvent streams the names of the members that confirm the receipt of an event, and finally the missing
// members. The caller must be the signer of the event.
func (s *service) FollowEvent(
	ctx context.Context, req *secgossipv1.FollowEventRequest,
	stream secgossipv1connect.AgentServiceFollowEventServerStream,
) error {
	principal, ok := rpcauth.PrincipalFrom(ctx)
	if !ok {
		return connect.NewError(connect.CodeUnauthenticated, "unauthenticated")
	}
	timeout := time.Duration(min(req.GetTimeoutMs(), uint64(24*time.Hour/time.Millisecond))) * time.Millisecond
	if timeout < time.Millisecond || timeout > rpcauth.MaxEventLife {
		return s.toRPCError(fmt.Errorf("timeout of %v: %w", timeout, errFollowTimeout))
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(s.Context, cancel)()
	var unsent error
	missing, err := s.Node.Follow(ctx, req.GetEvent(), principal.Key, func(targets []string) {
		unsent = stream.Send(&secgossipv1.FollowEventResponse{Targets: targets})
	}, func(node string) error {
		if unsent != nil {
			return unsent
		}
		return stream.Send(&secgossipv1.FollowEventResponse{Confirmed: []string{node}})
	})
	if err := errors.Join(unsent, s.Context.Err()); err != nil {
		return err
	}
	if err != nil {
		return s.toRPCError(err)
	}
	return stream.Send(&secgossipv1.FollowEventResponse{Summary: &secgossipv1.FollowSummary{Missing: missing}})
}
