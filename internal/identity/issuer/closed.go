package issuer

import (
	"cmp"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/pki"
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
