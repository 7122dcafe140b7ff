package service

import (
	"cmp"
	"context"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/secgossip/secgossip/rpcauth"
)

// auditChange has the agent record what a client did to what, or why it was refused. The gate decides
// before a call is read, and knows neither. Without what, that is the call.
func (s *service) auditChange(ctx context.Context, what, about string, refusal error) {
	r := rpcauth.AuditRecord{Time: time.Now(), Verdict: rpcauth.Allowed}
	if principal, ok := rpcauth.PrincipalFrom(ctx); ok {
		r.Who, r.Token = principal.Name, principal.Token.IDText()
	}
	if call, ok := connect.CallInfoForServerContext(ctx); ok {
		r.What, r.Source = call.Spec.Procedure, call.PeerAddr
	}
	r.What = cmp.Or(what, r.What)
	if refusal != nil {
		r.Verdict, r.Reason = rpcauth.PermissionDenied, refusal.Error()
	}
	s.Audit(r, about)
}

// auditedRPCError is refusal for what a client has signed. If it lacks the right, that is noted.
func (s *service) auditedRPCError(ctx context.Context, err error) error {
	answer := s.rpcError(err)
	if connect.CodeOf(answer) == connect.CodePermissionDenied {
		s.auditChange(ctx, "", "", err)
	}
	return answer
}
