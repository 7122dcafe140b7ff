package service

import (
	"cmp"
	"context"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/secgossip/secgossip/rpcauth"
)

// auditChange writes an audit record with the caller, the action, the affected name (target) and any refusal.
// The authorization gate cannot record these details, because it runs before the request body is read. If
// action is empty, the name of the procedure is used.
func (s *service) auditChange(ctx context.Context, action, target string, refusal error) {
	r := rpcauth.AuditRecord{Time: time.Now(), Verdict: rpcauth.Allowed}
	if principal, ok := rpcauth.PrincipalFrom(ctx); ok {
		r.Who, r.Token = principal.Name, principal.Token.IDText()
	}
	if call, ok := connect.CallInfoForServerContext(ctx); ok {
		r.What, r.Source = call.Spec.Procedure, call.PeerAddr
	}
	r.What = cmp.Or(action, r.What)
	if refusal != nil {
		r.Verdict, r.Reason = rpcauth.PermissionDenied, refusal.Error()
	}
	s.Audit(r, target)
}

// toAuditedRPCError is like toRPCError, for errors about a message that the client has signed. It also records a
// denied permission in the audit log.
func (s *service) toAuditedRPCError(ctx context.Context, err error) error {
	answer := s.toRPCError(err)
	if connect.CodeOf(answer) == connect.CodePermissionDenied {
		s.auditChange(ctx, "", "", err)
	}
	return answer
}
