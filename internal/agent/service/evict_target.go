package service

import (
	"cmp"
	"crypto/ed25519"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/timestamppb"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/evictions"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/internal/private"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// revocationTarget resolves the name in a revocation request to the node and client that have it, and to the
// identities that the client invited.
type revocationTarget struct {
	verb   secgossip.Verb
	name   string
	reason string
	caller *rpcauth.Principal

	withInvited   bool
	canUseReserve bool                // root on this keeper has just issued the caller
	isKeeper      bool                // the name belongs to a keeper, which may have a client of that name
	uses          link.InvitationUses // set if the name is an invitation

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
	if rpcauth.IsInvitation(r.name) {
		r.uses, _ = s.Runner.InvitationUses(s.Context, r.name) // unknown after an error
	}
	all, silent, err := s.SyncEnrollments(s.Context, QuickSyncTimeout)
	if err != nil { // revocation must work even if the issuing key cannot be unlocked
		all, silent = r.enrollments, []string{s.Node.Name()}
	}
	r.enrollments, r.unreachableKeepers = all.Merge(unlistedHosts(all, s.Node.Members())...), silent
}

// unlistedHosts returns enrollments for the members that are in no keeper's list, except for keepers and evicted
// members. Such hosts were issued by an earlier version, or on a host that is no keeper.
func unlistedHosts(all enrollments.List, members []secgossip.Member) (hosts enrollments.List) {
	for _, m := range members {
		isListed := slices.ContainsFunc(all, func(enrollment enrollments.Enrollment) bool {
			return enrollment.Key == m.Key
		})
		// Only the root key issues keeper certificates.
		if !m.Keeper && !isListed && m.Status != secgossip.StatusEvicted {
			hosts = append(hosts, evictions.EnrollmentOf(m))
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
	r.nodeKey, r.isKeeper = node.Key, node.Keeper
	recent, _ := s.ImportIssued(s.Context) // empty after an error
	r.canUseReserve = slices.Contains(recent, enrollments.Key(r.caller.Key))
	r.chooseIdentity(kind, isNode, wasNode, s.Node.Revocations())
	// The order for such a keeper fails. A revocation of only its client would hide that.
	if r.isNode && r.verb != secgossip.VerbUnban && (r.name == s.Node.Name() ||
		s.Trust.ListMark() != pki.ListMark{} && s.Trust.HasIssuingKey(pki.Name(r.name))) {
		r.isClient = false
	}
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
	r.isNode, r.isClient = isNode || r.isUnknown, isClient || r.isUnknown || r.isKeeper && r.verb != secgossip.VerbUnban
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
		if isNode && enrollment.Key == r.nodeKey {
			private.Edit(&byName).Covers = enrollment.IssuedBefore()
		}
		if enrollment.IsUsable(r.trust, r.now) && (!isNode || enrollment.Key != r.nodeKey) &&
			!r.isCaller(enrollment) && r.verb != secgossip.VerbUnban {
			order := byName
			order.Key, private.Edit(&order).Covers = enrollment.Key, enrollment.IssuedBefore()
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

// invitees returns the valid enrollments that the client or the invitation has let in, directly or indirectly.
func (r *revocationTarget) invitees() enrollments.List {
	if r.uses.IsKnown {
		hosts := slices.DeleteFunc(r.enrollments.FindByKeys(r.uses.Keys), r.isCaller)
		return r.filterValid(append(hosts, r.enrollments.GuestsOf(hosts.Keys(), enrollments.Key(r.caller.Key))...))
	}
	return r.filterValid(r.enrollments.InvitedBy(pki.Name(r.name), r.caller.Key))
}

func (r *revocationTarget) filterValid(all enrollments.List) enrollments.List {
	return all.Usable(r.trust, r.now)
}

// buildInviteeEvictions returns eviction requests for the hosts and clients that the revoked client has invited. The
// requests do not affect identities that received one of these names later.
func (r *revocationTarget) buildInviteeEvictions() []secgossip.RevocationRequest {
	if !r.withInvited || !r.isClient || r.verb == secgossip.VerbUnban {
		return nil
	}
	return evictions.BuildRequests(r.invitees(), r.filterValid(r.enrollments), r.reason)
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
