// Package enrollments records which nodes and clients the keepers of a cluster have enrolled, and which
// client invited each.
//
// Certificates and tokens do not name the inviter. So each keeper (a node that issues certificates) adds an
// [Enrollment] to its [Book] for each identity, and merges the [List] of every other keeper. The information
// then survives the absence or loss of a keeper.
package enrollments

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/parse/scalar"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// File is the name of the file of a Book, in the folder runner/ of a keeper.
const File = "enrollments"

// Enrollment describes a client or a node that a keeper has issued.
type Enrollment struct {
	Kind   pki.Kind        `cbor:"1,keyasint"`
	Name   pki.Name        `cbor:"2,keyasint"`
	Key    [32]byte        `cbor:"3,keyasint"` // signing key
	Begin  int64           `cbor:"4,keyasint"` // latest NotBefore of its certificates and tokens, in seconds since 1970
	End    int64           `cbor:"5,keyasint"` // latest expiry, in seconds since 1970
	Grants []rpcauth.Grant `cbor:"6,keyasint,omitempty"`

	// Inviter and InviterKey identify the client that first invited the identity. FirstBegin is the NotBefore
	// of the certificate from that invitation. Inviter is empty if an earlier version or a command on a
	// keeper issued the identity.
	Inviter    pki.Name `cbor:"7,keyasint,omitempty"`
	InviterKey []byte   `cbor:"8,keyasint,omitempty"`
	FirstBegin int64    `cbor:"9,keyasint"`

	ByCommand bool `cbor:"10,keyasint,omitempty"` // issued by a command on a keeper, without an invitation
}

// EnrolledAt returns the time of the enrollment.
func (e *Enrollment) EnrolledAt() time.Time {
	return time.Unix(e.FirstBegin, 0).UTC().Add(pki.Backdate)
}

// IssuedBefore returns the first second after the latest issue time of the identity's certificates and tokens.
func (e *Enrollment) IssuedBefore() time.Time {
	return time.Unix(e.Begin, 0).UTC().Add(pki.Backdate + time.Second)
}

// HasEnded reports whether the identity has expired and can no longer be renewed.
func (e *Enrollment) HasEnded(now time.Time) bool {
	end := time.Unix(e.End, 0)
	if e.Kind == pki.KindNode {
		end = end.Add(pki.ReturnTime)
	}
	return now.After(end.Add(pki.Tolerance))
}

// FromToken returns the enrollment of the client of a token, without an inviter.
func FromToken(t *rpcauth.Token) Enrollment {
	return Enrollment{
		Kind: pki.KindClient, Name: t.Subject, Key: [32]byte(t.Key), Grants: t.Grants,
		Begin: t.NotBefore.Unix(), End: t.NotAfter.Unix(), FirstBegin: t.NotBefore.Unix(),
	}
}

// List holds enrollments, sorted by kind, name and key. Each identity occurs once, even after renewals.
type List []Enrollment

func compareIdentity(a, b Enrollment) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), bytes.Compare(a.Key[:], b.Key[:]))
}

// isSame reports whether all fields of a and b are equal.
func isSame(a, b Enrollment) bool {
	return compareIdentity(a, b) == 0 && a.Begin == b.Begin && a.End == b.End && slices.Equal(a.Grants, b.Grants) &&
		a.Inviter == b.Inviter && bytes.Equal(a.InviterKey, b.InviterKey) &&
		a.FirstBegin == b.FirstBegin && a.ByCommand == b.ByCommand
}

// mergeWith combines two entries for the same identity. The result does not depend on the order, so all
// keepers converge. If the same key is invited again, the first inviter stays, and the grants add up.
func (e Enrollment) mergeWith(other Enrollment) Enrollment {
	merged := e
	if cmp.Or(compareInviterKnown(other, e), cmp.Compare(other.FirstBegin, e.FirstBegin),
		cmp.Compare(other.Inviter, e.Inviter), bytes.Compare(other.InviterKey, e.InviterKey)) < 0 {
		merged = other
	}
	merged.Begin, merged.End = max(e.Begin, other.Begin), max(e.End, other.End)
	merged.ByCommand = e.ByCommand || other.ByCommand
	merged.Grants = slices.Compact(slices.Sorted(slices.Values(slices.Concat(e.Grants, other.Grants))))
	if len(merged.Grants) > rpcauth.MaxGrants { // keepers reject a longer list, and a shorter list would hide rights
		merged.Grants = []rpcauth.Grant{rpcauth.Grant(rpcauth.Admin)}
	}
	return merged
}

// compareInviterKnown sorts an entry with a known inviter before an entry without.
func compareInviterKnown(a, b Enrollment) int {
	switch {
	case a.Inviter != "" && b.Inviter == "":
		return -1
	case a.Inviter == "" && b.Inviter != "":
		return 1
	}
	return 0
}

// Merge returns a new list that combines l and more.
func (l List) Merge(more ...Enrollment) List {
	all := slices.Concat(l, more)
	slices.SortStableFunc(all, compareIdentity)
	var merged List
	for _, enrollment := range all {
		if last := len(merged) - 1; last >= 0 && compareIdentity(merged[last], enrollment) == 0 {
			merged[last] = merged[last].mergeWith(enrollment)
		} else {
			merged = append(merged, enrollment)
		}
	}
	return merged
}

// WithoutExpired returns the list without the identities that have ended, except for the inviters of other identities.
func (l List) WithoutExpired(now time.Time) List {
	return l.withoutUnneeded(func(e Enrollment) bool { return e.HasEnded(now) })
}

// withoutUnneeded returns the list without the invalid identities. It keeps the direct and indirect inviters of valid
// identities, so that InvitedBy can still follow the chain.
func (l List) withoutUnneeded(isInvalid func(Enrollment) bool) List {
	needed := make(map[string]bool)
	for _, enrollment := range l {
		if !isInvalid(enrollment) {
			needed[string(enrollment.InviterKey)] = true
		}
	}
	for more := true; more; {
		more = false
		for _, enrollment := range l {
			if needed[string(enrollment.Key[:])] && !needed[string(enrollment.InviterKey)] {
				needed[string(enrollment.InviterKey)], more = true, true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(l), func(enrollment Enrollment) bool {
		return isInvalid(enrollment) && !needed[string(enrollment.Key[:])]
	})
}

// FindByName returns the enrollments with this kind and name.
func (l List) FindByName(kind pki.Kind, name pki.Name) List {
	return slices.DeleteFunc(slices.Clone(l), func(enrollment Enrollment) bool {
		return enrollment.Kind != kind || enrollment.Name != name
	})
}

// Holder returns the client that reserves this name, or nil.
func (l List) Holder(name pki.Name, trust *pki.Trust, now time.Time) *Enrollment {
	for _, enrollment := range l.FindByName(pki.KindClient, name) {
		if enrollment.ReservesName(trust, now) {
			return &enrollment
		}
	}
	return nil
}

// ReservesName reports whether the identity is usable, and not from the future.
func (e *Enrollment) ReservesName(trust *pki.Trust, now time.Time) bool {
	return e.IsUsable(trust, now) && !e.EnrolledAt().After(now.Add(pki.Backdate+pki.Tolerance))
}

// IsRevoked reports whether an eviction or a ban covers the identity. The result depends on no clock.
func (e *Enrollment) IsRevoked(trust *pki.Trust) bool {
	var key []byte
	if e.Key != (Key{}) {
		key = e.Key[:]
	}
	issuance := pki.Issuance{Kind: e.Kind, Name: e.Name, Key: key, NotBefore: time.Unix(e.Begin, 0)}
	return errors.Is(trust.CheckIssuance(issuance), pki.ErrRevoked)
}

// IsUsable reports whether the identity is neither expired, revoked nor invalidated by a trust list. An expired
// node is usable as long as it can still renew.
func (e *Enrollment) IsUsable(trust *pki.Trust, now time.Time) bool {
	issuance := pki.Issuance{Kind: e.Kind, Name: e.Name, Key: e.Key[:], NotBefore: time.Unix(e.Begin, 0)}
	// An enrollment has no field for its pki.ListMark. The time of issue shows whether the signer had the trust list.
	if e.IssuedBefore().After(trust.MarkedSince()) {
		issuance.Mark = trust.ListMark()
	}
	return !e.HasEnded(now) && trust.CheckIssuance(issuance) == nil
}

// NameTakenReason returns the message that explains why another client cannot get this name.
func (e *Enrollment) NameTakenReason() string {
	return fmt.Sprintf("client %s already exists (enrolled %s)", e.Name, scalar.FormatDate(e.EnrolledAt()))
}

// InvitedBy returns the identities that a client has invited, directly or indirectly. It matches the client by its name
// and all its keys. It matches the other inviters only by key, because their names may have been reused. The second
// argument is the key of a trusted identity. InvitedBy omits that identity and does not follow its invitations.
func (l List) InvitedBy(client pki.Name, trusted []byte) (all List) {
	var trustedKey Key
	copy(trustedKey[:], trusted)
	all = l.GuestsOf(l.KeysOfClient(client), trustedKey).Merge()
	slices.SortStableFunc(all, func(a, b Enrollment) int {
		return cmp.Or(cmp.Compare(a.FirstBegin, b.FirstBegin), cmp.Compare(b.Kind, a.Kind))
	})
	return all
}
