package service

import (
	"context"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/rpcauth"
)

// RenewClient forwards a client's renewal request to a keeper, which verifies it. The client gets a new certificate and
// token for the same key.
func (s *service) RenewClient(
	ctx context.Context, req *secgossipv1.RenewClientRequest,
) (*secgossipv1.RenewClientResponse, error) {
	if principal, ok := rpcauth.PrincipalFrom(ctx); ok {
		_ = s.Node.AwaitTrustList(ctx, principal.Token) // a keeper without the list refuses the request
	}
	answer, err := s.Node.AskKeeper(ctx, req.GetRenewal())
	if err != nil {
		return nil, connect.NewError(connect.CodeUnavailable, err.Error())
	}
	return &secgossipv1.RenewClientResponse{Answer: answer}, nil
}
