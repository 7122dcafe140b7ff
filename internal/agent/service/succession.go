package service

import (
	"context"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// ReplaceRoot accepts the certificates for a root key replacement and distributes them to the other members.
// The root key's signatures authorize the change, not the caller.
func (s *service) ReplaceRoot(
	_ context.Context, req *secgossipv1.ReplaceRootRequest,
) (*secgossipv1.ReplaceRootResponse, error) {
	if err := s.Node.TakeRoots(req.GetCertificates()); err != nil {
		return nil, connect.NewError(connect.CodeInvalidArgument, err.Error())
	}
	return new(secgossipv1.ReplaceRootResponse), nil
}
