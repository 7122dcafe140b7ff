package issuer

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// Closure describes why the keeper refuses an invitation that has not expired. It is zero if the invitation
// is usable.
type Closure struct {
	Subject pki.Name // host or client that is no longer valid
	Reason  string
}

// findClosure returns the reason why Enroll would refuse any new host with this invitation, or the zero Closure.
func (i *Issuer) findClosure(open invitation, now time.Time) Closure {
	if len(open.Order) > 0 {
		if _, err := i.verifier.VerifyInvitation(open.Order, now); err != nil {
			return Closure{open.Inviter, fmt.Sprintf("client %s, which created it, is no longer valid", open.Inviter)}
		}
	}
	// Check for a ban. The future NotBefore excludes evictions, which apply only to earlier certificates.
	if open.Hosts == 0 &&
		i.isRevoked(pki.Issuance{Kind: open.Kind, Name: open.Name, NotBefore: time.Unix(open.Ends, 0)}) {
		return Closure{open.Name, fmt.Sprintf("%s is banned", open.Name)}
	}
	return cmp.Or(i.findEndedToken(open, now), i.findEvictedHost(open))
}

// findEvictedHost returns a closure if a host that has enrolled with a shared invitation was evicted.
//
// Threat N21: an evicted host still has the invitation, and could return under another name.
func (i *Issuer) findEvictedHost(open invitation) Closure {
	for _, by := range open.Uses {
		notBefore := time.Unix(by.Time, 0).Add(-pki.Backdate)
		if i.isRevoked(pki.Issuance{Kind: pki.KindNode, Name: by.Name, Key: by.Key[:], NotBefore: notBefore}) {
			return Closure{by.Name, fmt.Sprintf("%s, which enrolled with it, was evicted", by.Name)}
		}
	}
	return Closure{}
}

// closeRevokedInvitations closes the oldest invitations that no host can use, until at most MaxInvitations are open.
// It spares an invitation with a valid host, because `evict invitation.ID` must find that host.
func (i *Issuer) closeRevokedInvitations(b *invitationBook, now time.Time) {
	excess := len(b.openInvitations) - MaxInvitations
	b.openInvitations = slices.DeleteFunc(b.openInvitations, func(open invitation) bool {
		if excess <= 0 || i.isUsable(open, now) || i.hasValidHost(open, now) {
			return false
		}
		excess--
		b.usedInvitations = append(b.usedInvitations, usedInvitation{Host: open.Host, Ends: open.Ends})
		return true
	})
}

func (i *Issuer) isUsable(open invitation, now time.Time) bool {
	id := pki.Issuance{Kind: pki.KindClient, Name: rpcauth.InvitationName(open.Host)}
	return i.findClosure(open, now) == Closure{} && !i.isRevoked(id)
}

func (i *Issuer) hasValidHost(open invitation, now time.Time) bool {
	var keys []enrollments.Key
	for _, use := range open.Uses {
		keys = append(keys, use.Key)
	}
	return len(i.enrollmentBook.All().FindByKeys(keys).Usable(i.authority.Trust(), now)) > 0
}
