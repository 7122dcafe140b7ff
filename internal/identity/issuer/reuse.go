package issuer

import (
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// These checks keep an invitation from reusing the key, the name or the id of another identity.

// checkReusedKey returns ErrBanned if a host presents a revoked key, or if another client has invited this identity.
// An honest host has new keys. An honest client may keep its key after its expiry or a trust list.
//
// Threat K20: the list stores only the first inviter, so the eviction of a second inviter would miss the identity.
func (i *Issuer) checkReusedKey(open invitation, by *rpcauth.Token, key enrollments.Key, now time.Time) error {
	isNode := open.Kind == pki.KindNode
	if isNode && i.isKeyRevoked(key) {
		return fmt.Errorf("this key is %w, because it was evicted", ErrBanned)
	}
	for _, former := range i.enrollmentBook.All().FindByName(open.Kind, open.Name) {
		hasOtherInviter := by != nil && former.Inviter != "" && !slices.Equal(former.InviterKey, by.Key)
		if former.Key == key && hasOtherInviter && (isNode || former.IsUsable(i.authority.Trust(), now)) {
			return fmt.Errorf("%s has already invited this key%.0w", former.Inviter, ErrBanned)
		}
	}
	return nil
}

// isKeyRevoked reports whether any revocation names the key.
func (i *Issuer) isKeyRevoked(key enrollments.Key) bool {
	return i.isRevoked(pki.Issuance{Kind: pki.KindNode, Key: key[:]})
}

// findHostOfOtherInviter is like findRecentEnrollment, for an invitation of one host. It returns nil if the inviter may
// evict that host, or has invited it. Threat K21: the later certificate would take the name at any later time.
func (i *Issuer) findHostOfOtherInviter(open invitation, by *rpcauth.Token, now time.Time) *enrollments.Enrollment {
	if open.Kind != pki.KindNode || by == nil || by.Require(rpcauth.Grant(rpcauth.NodeEvict)) == nil {
		return nil
	}
	for _, host := range i.enrollmentBook.All().FindByName(pki.KindNode, open.Name) {
		if !slices.Equal(host.InviterKey, by.Key) && host.ReservesName(i.authority.Trust(), now) &&
			now.Sub(host.EnrolledAt()) < nameReservationTime {
			return &host
		}
	}
	return nil
}

// idPattern matches the results of rpcauth.TokenName and rpcauth.InvitationName.
var idPattern = regexp.MustCompile(`^(token\.[0-9a-f]{32}|invitation\.[0-9a-f]{12})$`)

// checkNameIsNoID returns ErrBanned if a new identity has the name of a token or an invitation. Threat K21: the
// eviction of that name would also revoke the token or the invitation.
func (i *Issuer) checkNameIsNoID(kind pki.Kind, name pki.Name) error {
	if idPattern.MatchString(string(name)) && len(i.enrollmentBook.All().FindByName(kind, name)) == 0 {
		return fmt.Errorf("%s looks like the ID of a token or an invitation: choose another name%.0w", name, ErrBanned)
	}
	return nil
}
