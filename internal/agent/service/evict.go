package service

import (
	"context"
	"errors"
	"slices"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/evictions"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/internal/private"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// RevokeName revokes the node, the client, or both that have the given name. The revocation continues even if
// the caller disconnects.
func (s *service) RevokeName(
	ctx context.Context, req *secgossipv1.RevokeNameRequest,
) (*secgossipv1.RevokeNameResponse, error) {
	principal, ok := rpcauth.PrincipalFrom(ctx)
	if !ok {
		return nil, connect.NewError(connect.CodeUnauthenticated, "unauthenticated")
	}
	kind, ok := map[string]pki.Kind{
		"": anyKind, pki.KindNode.String(): pki.KindNode, pki.KindClient.String(): pki.KindClient,
	}[req.GetKind()]
	if !ok {
		return nil, connect.NewError(connect.CodeInvalidArgument, "kind: want node, client or an empty value")
	}
	if err := s.awaitTrustList(ctx, principal); err != nil {
		return nil, err
	}
	return runDetached(ctx, s, func() (*secgossipv1.RevokeNameResponse, error) {
		target := &revocationTarget{
			verb: secgossip.Verb(req.GetVerb()), name: req.GetName(), reason: req.GetReason(), caller: principal,
			withInvited: req.GetWithInvited(),
		}
		switch err := s.findIdentity(target, kind); {
		case err != nil:
			return nil, err
		case target.isCallerExempt && !target.isNode:
			return nil, errRevokeSelf
		case target.isNode && target.isClient && target.name == s.Node.Name():
			return nil, connect.NewError(connect.CodeInvalidArgument, "both this keeper and a client have this name. A keeper cannot revoke itself: ask another one, or name the kind")
		}
		answer := &secgossipv1.RevokeNameResponse{Unknown: target.isUnknown, CallerStays: target.isCallerExempt}
		if target.isUnknown {
			answer.Nearest = scalar.NearestWord(target.name, s.knownNames(target))
		}
		answer.HasInvitation = target.uses.IsKnown
		invitees := target.buildInviteeEvictions()
		revoked, err := s.revokeTarget(target, append(target.buildRequests(), invitees...))
		if errors.Is(err, secgossip.ErrRevocations) && len(invitees) > 0 { // invitees must not protect their inviter
			revoked, err = s.revokeTarget(target, target.buildRequests())
		}
		done, err := s.auditAndBuildResponse(ctx, revoked, err)
		if err != nil {
			return nil, err
		}
		answer.Done = done
		if target.verb == secgossip.VerbUnban || !target.isClient {
			return answer, nil
		}
		// The client may have invited more hosts just before its revocation, so fetch the enrollments again.
		s.askKeepersForEnrollments(target)
		if more := target.buildInviteeEvictions(); len(more) > 0 {
			revoked, err := s.Node.RevokeAll(s.Context, target.allowReserve(more))
			if len(revoked.Revocations) == 0 && err != nil {
				answer.InvitedRefusal = err.Error()
			}
			if response, err := s.auditAndBuildResponse(ctx, revoked, err); err == nil {
				response.Revocations = append(done.GetRevocations(), response.GetRevocations()...)
				response.ClosedInvitations = append(done.GetClosedInvitations(), response.GetClosedInvitations()...)
				answer.Done = response
			}
		}
		if target.mayInvite() && !target.uses.IsKnown {
			answer.Silent = target.unreachableKeepers
		}
		for _, enrollment := range target.invitees() {
			answer.Invited = append(answer.Invited, enrollmentMessage(enrollment))
		}
		for _, enrollment := range target.possibleInvitees() {
			answer.Unrecorded = append(answer.Unrecorded, enrollmentMessage(enrollment))
		}
		return answer, nil
	})
}

// revokeTarget executes the orders for a name. Unless the verb is unban, it follows up on keepers that miss them.
func (s *service) revokeTarget(r *revocationTarget, orders []secgossip.RevocationRequest) (secgossip.Revoked, error) {
	if r.verb == secgossip.VerbUnban {
		return s.Node.RevokeAll(s.Context, orders)
	}
	e := evictions.Eviction{
		Name: pki.Name(r.name), IsNode: r.isNode, IsClient: r.isClient, Reason: r.reason, Time: r.now,
		WithInvited: r.withInvited, Caller: enrollments.Key(r.caller.Key), Invitees: r.invitees().Keys(),
	}
	if r.isNode {
		e.Keys = r.enrollments.FindByName(pki.KindNode, e.Name).Keys()
	}
	if r.isClient {
		e.Keys = append(e.Keys, r.enrollments.KeysOfClient(e.Name)...)
	}
	if r.withInvited {
		e.Keys = append(e.Keys, r.uses.Keys...)
	}
	e.Keys = slices.DeleteFunc(e.Keys, func(key enrollments.Key) bool { return key == e.Caller })
	return s.Evictions.Revoke(s.Context, e, r.allowReserve(orders))
}

// allowReserve lets the orders use the reserved slots of the list of revocations, if the caller may use them.
func (r *revocationTarget) allowReserve(orders []secgossip.RevocationRequest) []secgossip.RevocationRequest {
	for i := range orders {
		private.Edit(&orders[i]).SparesReserve = !r.canUseReserve
	}
	return orders
}

// knownNames returns the names of all members and of all enrolled hosts and clients.
func (s *service) knownNames(target *revocationTarget) (names []string) {
	for _, m := range s.Node.Members() {
		names = append(names, m.Name)
	}
	for _, enrollment := range target.enrollments {
		names = append(names, string(enrollment.Name))
	}
	return names
}

// anyKind means that a name may refer to a node, a client or both.
const anyKind pki.Kind = 0

var errRevokeSelf = connect.NewError(connect.CodeOutOfRange, "a client cannot revoke itself; another client with this grant can, and `secgossip pki issue client NAME --grant GRANT --out DIR` on a keeper makes one")
