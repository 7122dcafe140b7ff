package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// Invite accepts an invitation that the caller has signed. The runner verifies it again, because the runner holds the
// issuing key.
func (s *service) Invite(ctx context.Context, req *secgossipv1.InviteRequest) (*secgossipv1.InviteResponse, error) {
	principal, ok := rpcauth.PrincipalFrom(ctx)
	if !ok {
		return nil, connect.NewError(connect.CodeUnauthenticated, "unauthenticated")
	}
	invitation, err := s.Verifier.VerifyInvitation(req.GetInvitation(), time.Now())
	if err == nil && !invitation.Token.Key.Equal(principal.Key) {
		err = secgossip.ErrNotYours
	}
	if err != nil {
		return nil, s.toAuditedRPCError(ctx, err)
	}
	if err := s.awaitTrustList(ctx, principal); err != nil {
		return nil, err
	}
	name := string(invitation.Name)
	if invitation.Hosts > 0 {
		name = fmt.Sprintf("%d hosts called %s", invitation.Hosts, invitation.Names)
	} else if invitation.Kind == pki.KindNode {
		holder, taken := s.Node.Holder(name)
		if why := NameConflictReason(holder, invitation.MayReplace(time.Now())); taken && why != "" {
			return nil, connect.NewError(connect.CodeAlreadyExists, why)
		}
	} else if all, _, err := s.ListEnrollments(ctx); err == nil { // after an error, Runner.Invite reports the cause
		if holder := all.Holder(invitation.Name, s.Trust, time.Now()); holder != nil {
			return nil, connect.NewError(connect.CodeAlreadyExists, holder.NameTakenReason())
		}
	}
	if err := s.Runner.Invite(ctx, req.GetInvitation()); err != nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, err.Error())
	}
	s.Logger.Info("host invited", "subject", name, "principal", string(principal.Name), "until", invitation.Ends)
	s.auditChange(ctx, "invite", name, nil)
	out := new(secgossipv1.InviteResponse)
	for _, at := range s.Node.Endpoints() {
		out.Endpoints = append(out.Endpoints, at.String())
	}
	return out, nil
}

// ListInvitations returns the invitations that can still be used at this agent.
func (s *service) ListInvitations(context.Context, *secgossipv1.ListInvitationsRequest) (*secgossipv1.ListInvitationsResponse, error) {
	out, now := new(secgossipv1.ListInvitationsResponse), time.Now()
	for _, one := range s.Runner.Invitations() {
		id, hosts := rpcauth.InvitationName(one.Host), max(1, one.Hosts)
		issuance := pki.Issuance{Kind: pki.KindClient, Name: id, Mark: one.Mark}
		isClosed := s.Trust.CheckIssuance(issuance) != nil || one.Mark != s.Trust.ListMark()
		if one.Ends <= now.Unix() || one.UsedCount >= hosts || isClosed {
			continue
		}
		out.Invitations = append(out.Invitations, &secgossipv1.OpenInvitation{
			Id: string(id), Client: one.Client, Name: one.Name, Hosts: uint32(hosts), Used: uint32(one.UsedCount), By: one.Inviter,
			Ends: timestamppb.New(time.Unix(one.Ends, 0)),
		})
	}
	slices.SortStableFunc(out.Invitations, func(a, b *secgossipv1.OpenInvitation) int {
		return cmp.Compare(a.GetEnds().GetSeconds(), b.GetEnds().GetSeconds())
	})
	return out, nil
}

// NameConflictReason returns the reason why an invited host may not take the name of the node holder, or "" if it
// may. Taking the name locks that node out, so mayReplace must state whether the inviting client may evict
// the node.
func NameConflictReason(holder secgossip.Member, mayReplace bool) string {
	switch {
	case holder.Status.IsLive():
		return fmt.Sprintf("a node called %s is alive at %s", holder.Name, holder.Endpoint)
	case holder.Keeper:
		return fmt.Sprintf("%s is a keeper, and an invited host cannot replace it: evict it first", holder.Name)
	case !mayReplace:
		return fmt.Sprintf("%s is a host that is away: replacing it needs the grant %q, and an invitation for this name alone that lasts 10 minutes", holder.Name, rpcauth.NodeEvict)
	}
	return ""
}
