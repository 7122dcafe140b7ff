package service

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/internal/parse/scalar"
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
		orders := target.buildRequests()
		if req.GetWithInvited() {
			orders = append(orders, target.buildInviteeEvictions()...)
		}
		revoked, err := s.Node.RevokeAll(s.Context, orders)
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
		if more := target.buildInviteeEvictions(); req.GetWithInvited() && len(more) > 0 {
			revoked, err := s.Node.RevokeAll(s.Context, more)
			if response, err := s.auditAndBuildResponse(ctx, revoked, err); err == nil {
				response.Revocations = append(done.GetRevocations(), response.GetRevocations()...)
				response.ClosedInvitations = append(done.GetClosedInvitations(), response.GetClosedInvitations()...)
				answer.Done = response
			}
		}
		if target.mayInvite() {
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

// revocationTarget resolves the name in a revocation request to the node and client that have it, and to the
// identities that the client invited.
type revocationTarget struct {
	verb   secgossip.Verb
	name   string
	reason string
	caller *rpcauth.Principal

	isNode, isClient bool
	nodeKey          [32]byte // key in the node's record; zero if there is no record
	isUnknown        bool     // no known identity of the requested kind has the name
	isCallerExempt   bool     // the name also refers to the calling client, which is not revoked

	enrollments        enrollments.List
	unreachableKeepers []string // keepers that did not send their enrollment list
	trust              *pki.Trust
	now                time.Time
}

// askKeepersForEnrollments updates r with the enrollment lists of all keepers.
func (s *service) askKeepersForEnrollments(r *revocationTarget) {
	r.trust, r.now = s.Trust, time.Now()
	all, silent, err := s.SyncEnrollments(s.Context)
	if err != nil { // revocation must work even if the issuing key cannot be unlocked
		all, silent = r.enrollments, []string{s.Node.Name()}
	}
	r.enrollments, r.unreachableKeepers = all.Merge(unlistedHosts(all, s.Node.Members())...), silent
}

// unlistedHosts returns enrollments for the members that are in no keeper's list, except for keepers and evicted
// members. Such hosts were enrolled by an earlier version, or their certificates were issued with a command.
func unlistedHosts(all enrollments.List, members []secgossip.Member) (hosts enrollments.List) {
	for _, m := range members {
		isListed := slices.ContainsFunc(all, func(enrollment enrollments.Enrollment) bool {
			return enrollment.Key == m.Key
		})
		// Only the root key issues keeper certificates.
		if !m.Keeper && !isListed && m.Status != secgossip.StatusEvicted {
			begin := m.Signed.Add(-pki.Backdate).Unix()
			hosts = append(hosts, enrollments.Enrollment{
				Kind: pki.KindNode, Name: pki.Name(m.Name), Key: m.Key,
				FirstBegin: begin, Begin: begin, End: m.Until.Unix(),
			})
		}
	}
	return hosts
}

// findIdentity looks up the node and the client that have the name r.name. kind restricts the result unless
// it is anyKind. It returns an error if the caller was revoked while this keeper waited for other keepers.
func (s *service) findIdentity(r *revocationTarget, kind pki.Kind) error {
	s.askKeepersForEnrollments(r)
	if r.caller.Recheck() != nil {
		return connect.NewError(connect.CodeUnauthenticated, string(rpcauth.Unauthenticated))
	}
	node, wasNode := s.Node.Member(r.name)
	isNode := wasNode && node.Status != secgossip.StatusEvicted // a node that has left still has a valid certificate
	if !isNode {
		node, isNode = s.Node.Holder(r.name)
	}
	r.nodeKey = node.Key
	r.chooseIdentity(kind, isNode, wasNode, s.Node.Revocations())
	return nil
}

// chooseIdentity decides whether the name refers to a node, a client or both. An expired or revoked identity
// counts only if no valid identity has the name.
func (r *revocationTarget) chooseIdentity(kind pki.Kind, isNode, wasNode bool, revoked []secgossip.Revocation) {
	name := pki.Name(r.name)
	isClient, wasClient := strings.HasPrefix(r.name, string(rpcauth.TokenName(""))) ||
		rpcauth.IsInvitation(r.name), false
	for _, enrollment := range r.enrollments {
		isUsable := enrollment.IsUsable(r.trust, r.now)
		if enrollment.Name == name && enrollment.Kind == pki.KindNode {
			isNode, wasNode = isNode || isUsable, true
		}
		if enrollment.Name == name && enrollment.Kind == pki.KindClient || enrollment.Inviter == name {
			isClient, wasClient = isClient || isUsable, true
		}
	}
	if r.verb == secgossip.VerbUnban {
		isNode, wasNode, isClient, wasClient = false, false, false, false
	}
	// A revocation without a key does not show that the name exists, because it may stem from the same typing error.
	exists := isNode || wasNode || isClient || wasClient || r.verb == secgossip.VerbUnban
	for _, revocation := range revoked {
		if revocation.Name == r.name &&
			(r.verb != secgossip.VerbUnban || revocation.Verb == secgossip.VerbBan || revocation.Before.After(r.now)) {
			wasNode, wasClient = wasNode || !revocation.Client, wasClient || revocation.Client
			exists = exists || revocation.Key != [32]byte{}
		}
	}
	if !isNode && !isClient {
		isNode, isClient = wasNode, wasClient
	}
	r.isUnknown = !isNode && !isClient
	r.isNode, r.isClient = isNode || r.isUnknown, isClient || r.isUnknown
	if kind != anyKind {
		r.isUnknown = kind == pki.KindNode && !isNode && !wasNode || kind == pki.KindClient && !isClient && !wasClient
		r.isNode, r.isClient = kind == pki.KindNode, kind == pki.KindClient
	}
	r.isUnknown = r.isUnknown || !exists
	itself := r.name == string(r.caller.Name) || r.name == string(rpcauth.TokenName(r.caller.Token.IDText()))
	if r.isClient && itself && r.verb != secgossip.VerbUnban {
		r.isClient, r.isCallerExempt = false, true
	}
}

// buildRequests returns the revocation requests for the name. They also revoke the keys of the node and the client, so
// that these keys cannot be used under another name.
func (r *revocationTarget) buildRequests() (orders []secgossip.RevocationRequest) {
	if r.isNode {
		orders = r.buildRequestsForKind(pki.KindNode)
	}
	if r.isClient {
		orders = append(orders, r.buildRequestsForKind(pki.KindClient)...)
	}
	return orders
}

func (r *revocationTarget) buildRequestsForKind(kind pki.Kind) []secgossip.RevocationRequest {
	isNode := kind == pki.KindNode
	byName := secgossip.RevocationRequest{Verb: r.verb, Client: !isNode, Name: r.name, Reason: r.reason}
	var byKey []secgossip.RevocationRequest
	for _, enrollment := range r.enrollments.FindByName(kind, pki.Name(r.name)) {
		if enrollment.IsUsable(r.trust, r.now) && (!isNode || enrollment.Key != r.nodeKey) &&
			!r.isCaller(enrollment) && r.verb != secgossip.VerbUnban {
			order := byName
			order.Key = enrollment.Key
			byKey = append(byKey, order)
		}
	}
	if hasRecord := isNode && r.nodeKey != [32]byte{}; hasRecord || len(byKey) == 0 {
		// The request by name covers the key in the node's record.
		return append([]secgossip.RevocationRequest{byName}, byKey...)
	}
	return byKey
}

// isCaller reports whether the enrollment has the caller's key.
func (r *revocationTarget) isCaller(enrollment enrollments.Enrollment) bool {
	return r.caller.Key.Equal(ed25519.PublicKey(enrollment.Key[:]))
}

// invitees returns the valid enrollments that the client has invited, directly or indirectly.
func (r *revocationTarget) invitees() enrollments.List {
	return r.filterValid(r.enrollments.InvitedBy(pki.Name(r.name), r.caller.Key))
}

func (r *revocationTarget) filterValid(all enrollments.List) enrollments.List {
	return slices.DeleteFunc(slices.Clone(all), func(enrollment enrollments.Enrollment) bool {
		return !enrollment.IsUsable(r.trust, r.now)
	})
}

// buildInviteeEvictions returns eviction requests for the hosts and clients that the revoked client has invited. The
// requests do not affect identities that received one of these names later.
func (r *revocationTarget) buildInviteeEvictions() (orders []secgossip.RevocationRequest) {
	if !r.isClient || r.verb == secgossip.VerbUnban {
		return nil
	}
	for _, enrollment := range r.invitees() {
		orders = append(orders, secgossip.RevocationRequest{
			Verb: secgossip.VerbEvict, Client: enrollment.Kind == pki.KindClient, Name: string(enrollment.Name),
			Key: enrollment.Key, Before: enrollment.IssuedBefore(), Reason: r.reason,
		})
	}
	return orders
}

// mayInvite reports whether the client has a grant that allows invitations. It returns true if the client's
// grants are unknown.
func (r *revocationTarget) mayInvite() bool {
	own := r.enrollments.FindByName(pki.KindClient, pki.Name(r.name))
	return len(own) == 0 || slices.ContainsFunc(own, func(enrollment enrollments.Enrollment) bool {
		return slices.ContainsFunc(enrollment.Grants, func(g rpcauth.Grant) bool {
			return slices.Contains([]rpcauth.Verb{rpcauth.Admin, rpcauth.EnrollMint, rpcauth.TokenMint},
				rpcauth.Verb(g))
		})
	})
}

// possibleInvitees returns the valid enrollments that the client may have invited. They are not older than
// the client and have no recorded inviter.
func (r *revocationTarget) possibleInvitees() enrollments.List {
	own := r.enrollments.FindByName(pki.KindClient, pki.Name(r.name))
	if len(own) == 0 || !r.mayInvite() {
		return nil
	}
	since := slices.MinFunc(own, func(a, b enrollments.Enrollment) int {
		return cmp.Compare(a.FirstBegin, b.FirstBegin)
	}).FirstBegin
	return slices.DeleteFunc(r.filterValid(r.enrollments), func(enrollment enrollments.Enrollment) bool {
		return enrollment.Inviter != "" || enrollment.ByCommand || enrollment.FirstBegin < since ||
			r.isCaller(enrollment) || string(enrollment.Name) == r.name
	})
}

func enrollmentMessage(e enrollments.Enrollment) *secgossipv1.Enrollment {
	m := &secgossipv1.Enrollment{
		Client: e.Kind == pki.KindClient, Name: string(e.Name), PrincipalKey: keyDigest(e.Key),
		Since: timestamppb.New(e.EnrolledAt()), By: string(e.Inviter),
	}
	for _, grant := range e.Grants {
		m.Grants = append(m.Grants, string(grant))
	}
	return m
}
