package issuer

import (
	"fmt"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Closure describes why the keeper refuses an invitation that has not expired. The zero value means that it is open.
type Closure struct {
	Subject pki.Name // host or client that is no longer valid
	Reason  string
}

// findClosure returns the reason why Enroll would refuse each new host with this invitation.
func (i *Issuer) findClosure(one invitation, now time.Time) Closure {
	if len(one.Order) > 0 {
		if _, err := i.verifier.VerifyInvitation(one.Order, now); err != nil {
			return Closure{one.Inviter, fmt.Sprintf("client %s, which created it, is no longer valid", one.Inviter)}
		}
	}
	// An eviction does not cover a later certificate, so only a ban matches.
	if one.Hosts == 0 && i.isRevoked(pki.Issuance{Kind: one.Kind, Name: one.Name, NotBefore: time.Unix(one.Ends, 0)}) {
		return Closure{one.Name, fmt.Sprintf("%s is banned", one.Name)}
	}
	return i.findEvictedUser(one)
}

// findEvictedUser returns a closure if a host that has enrolled with a shared invitation was evicted.
//
// Threat N21: an evicted host still has the invitation, and could return under another name.
func (i *Issuer) findEvictedUser(one invitation) Closure {
	for _, by := range one.Uses {
		notBefore := time.Unix(by.Time, 0).Add(-pki.Backdate)
		if i.isRevoked(pki.Issuance{Kind: pki.KindNode, Name: by.Name, Key: by.Key[:], NotBefore: notBefore}) {
			return Closure{by.Name, fmt.Sprintf("%s, which enrolled with it, was evicted", by.Name)}
		}
	}
	return Closure{}
}
