package service

import (
	"context"
	"crypto/ed25519"
	"slices"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// revocationRequest is a caller's request to revoke a name. It yields a secgossip.RevocationRequest for the node and
// the client that have the name, and for each identity that the client invited.
type revocationRequest struct {
	verb   secgossip.Verb
	name   string
	reason string
	caller *rpcauth.Principal
	work   context.Context // for the revocations; see detachContext

	withInvited   bool
	canUseReserve bool                // root on this keeper has just issued the caller
	isKeeper      bool                // the name belongs to a keeper, which may have a client of that name
	isProtected   bool                // this keeper may not revoke that node
	tokenBegin    int64               // NotBefore of the token that the name stands for; 0 if unknown
	uses          link.InvitationUses // set if the name is an invitation

	isNode, isClient bool
	nodeKey          [32]byte  // key in the node's record; zero if there is no record
	isUnknown        bool      // no known identity of the requested kind has the name
	cutoff           time.Time // of an eviction of the name; zero means now
	isCallerExempt   bool      // the name also refers to the calling client, which is not revoked

	enrollments        enrollments.List
	unreachableKeepers []string // keepers that did not send their enrollment list
	trust              *pki.Trust
	now                time.Time
}

// findIdentity looks up the node and the client that have the name r.name. kind restricts the result unless
// it is anyKind. It returns an error if the caller was revoked while this keeper waited for other keepers.
func (s *service) findIdentity(r *revocationRequest, kind pki.Kind) error {
	s.askKeepersForEnrollments(r, s.fetchQuickly)
	if r.caller.Recheck() != nil {
		return connect.NewError(connect.CodeUnauthenticated, string(rpcauth.Unauthenticated))
	}
	node, wasNode := s.Node.Member(r.name)
	isNode := wasNode && node.Status != secgossip.StatusEvicted // a node that has left still has a valid certificate
	if !isNode {
		node, isNode = s.Node.Holder(r.name)
	}
	hasIssuer := s.Trust.HasIssuingKey(pki.Name(r.name)) // also true for a pruned keeper
	isNode, r.nodeKey, r.isKeeper = isNode || hasIssuer, node.Key, node.Keeper || hasIssuer
	if r.isToken() {
		r.tokenBegin, _ = s.Runner.TokenBegin(s.Context, r.name) // unknown after an error
	}
	recent, _ := s.ImportIssued(s.Context) // empty after an error
	r.canUseReserve = slices.Contains(recent, enrollments.Key(r.caller.Key))
	r.chooseIdentity(kind, isNode, wasNode, s.Node.Revocations())
	r.isProtected = r.isNode && r.verb != secgossip.VerbUnban &&
		(r.name == s.Node.Name() || s.Trust.ListMark() != pki.ListMark{} && hasIssuer)
	// The request for such a keeper fails. A revocation of only its client would hide that.
	r.isClient = r.isClient && !r.isProtected
	return nil
}

func (r *revocationRequest) isToken() bool {
	return rpcauth.IsTokenName(r.name)
}

// chooseIdentity decides whether the name refers to a node, a client or both. An expired or revoked identity
// counts only if no valid identity has the name.
func (r *revocationRequest) chooseIdentity(kind pki.Kind, isNode, wasNode bool, revoked []secgossip.Revocation) {
	name := pki.Name(r.name)
	isClient, wasClient := r.isToken() || rpcauth.IsInvitation(r.name), false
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
	r.isNode, r.isClient = isNode || r.isUnknown, isClient || r.isUnknown || r.isKeeper && r.verb != secgossip.VerbUnban
	if kind != anyKind {
		r.isUnknown = kind == pki.KindNode && !isNode && !wasNode || kind == pki.KindClient && !isClient && !wasClient
		r.isNode, r.isClient = kind == pki.KindNode, kind == pki.KindClient
	}
	r.isUnknown = r.isUnknown || !exists
	if !exists && len(r.unreachableKeepers) > 0 {
		r.cutoff = r.now.Add(2 * pki.Tolerance) // a silent keeper with a fast clock may just have issued the name
	}
	itself := r.name == string(r.caller.Name) || r.name == string(rpcauth.TokenName(r.caller.Token.IDText()))
	if r.isClient && itself && r.verb != secgossip.VerbUnban {
		r.isClient, r.isCallerExempt = false, true
	}
}

// buildRequests returns the revocation requests for the name. They also revoke the keys of the node and the client, so
// that these keys cannot be used under another name.
func (r *revocationRequest) buildRequests() (requests []secgossip.RevocationRequest) {
	if r.isNode {
		requests = r.buildRequestsForKind(pki.KindNode)
	}
	if r.isClient {
		requests = append(requests, r.buildRequestsForKind(pki.KindClient)...)
	}
	return requests
}

func (r *revocationRequest) buildRequestsForKind(kind pki.Kind) []secgossip.RevocationRequest {
	isNode := kind == pki.KindNode
	byName := secgossip.RevocationRequest{
		Verb: r.verb, Client: !isNode, Name: r.name, Reason: r.reason, Before: r.cutoff,
	}
	var byKey []secgossip.RevocationRequest
	for _, enrollment := range r.enrollments.FindByName(kind, pki.Name(r.name)) {
		if enrollment.IsUsable(r.trust, r.now) && (!isNode || enrollment.Key != r.nodeKey) &&
			!r.isCaller(enrollment) && r.verb != secgossip.VerbUnban {
			request := byName
			request.Key = enrollment.Key
			byKey = append(byKey, request)
		}
	}
	if hasRecord := isNode && r.nodeKey != [32]byte{}; hasRecord || len(byKey) == 0 {
		// The request by name covers the key in the node's record.
		return append([]secgossip.RevocationRequest{byName}, byKey...)
	}
	return byKey
}

// isCaller reports whether the enrollment has the caller's key.
func (r *revocationRequest) isCaller(enrollment enrollments.Enrollment) bool {
	return r.caller.Key.Equal(ed25519.PublicKey(enrollment.Key[:]))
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
