package service

import (
	"cmp"
	"slices"

	"github.com/secgossip/secgossip/internal/agent/evictions"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// invitees returns the valid enrollments that the client or the invitation has enrolled, directly or indirectly.
func (r *revocationRequest) invitees() enrollments.List { return r.filterValid(r.listGuests()) }

// listGuests is like invitees, but includes invalid enrollments. It omits the caller and its guests.
func (r *revocationRequest) listGuests() enrollments.List {
	if r.uses.IsKnown {
		hosts := slices.DeleteFunc(r.enrollments.FindByKeys(r.uses.Keys), r.isCaller)
		return append(hosts, r.enrollments.GuestsOf(hosts.Keys(), enrollments.Key(r.caller.Key))...)
	}
	return r.enrollments.InvitedBy(pki.Name(r.name), r.caller.Key)
}

func (r *revocationRequest) filterValid(all enrollments.List) enrollments.List {
	return all.Usable(r.trust, r.now)
}

// findSurvivingGuests returns the guests that must end with the client, and are not revoked yet.
func (r *revocationRequest) findSurvivingGuests() enrollments.List {
	if !r.withInvited || !r.isClient {
		return nil
	}
	return slices.DeleteFunc(r.listGuests(), func(e enrollments.Enrollment) bool {
		return e.IsRevoked(r.trust) || e.HasEnded(r.now)
	})
}

// buildInviteeEvictions returns eviction requests for the hosts and clients that the revoked client has invited. The
// requests do not affect identities that received one of these names later.
func (r *revocationRequest) buildInviteeEvictions() []secgossip.RevocationRequest {
	return evictions.BuildRequests(r.findSurvivingGuests(), r.filterValid(r.enrollments), r.reason, r.now)
}

// mayInvite reports whether the client has a grant that allows invitations. It returns true if the client's
// grants are unknown.
func (r *revocationRequest) mayInvite() bool {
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
func (r *revocationRequest) possibleInvitees() enrollments.List {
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
