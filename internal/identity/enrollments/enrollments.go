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
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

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
// keepers converge. If the same key is invited again, the first inviter stays.
func (e Enrollment) mergeWith(other Enrollment) Enrollment {
	first, latest := e, e
	if cmp.Or(compareInviterKnown(other, e), cmp.Compare(other.FirstBegin, e.FirstBegin),
		cmp.Compare(other.Inviter, e.Inviter), bytes.Compare(other.InviterKey, e.InviterKey)) < 0 {
		first = other
	}
	if cmp.Or(cmp.Compare(other.Begin, e.Begin), slices.Compare(other.Grants, e.Grants)) > 0 {
		latest = other
	}
	latest.Inviter, latest.InviterKey, latest.FirstBegin = first.Inviter, first.InviterKey, first.FirstBegin
	latest.End, latest.ByCommand = max(e.End, other.End), e.ByCommand || other.ByCommand
	return latest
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

// WithoutExpired returns the list without the identities that have ended. It keeps the direct and indirect
// inviters of valid identities, so that InvitedBy can still follow the chain.
func (l List) WithoutExpired(now time.Time) List {
	needed := make(map[string]bool)
	for _, enrollment := range l {
		if !enrollment.HasEnded(now) {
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
		return enrollment.HasEnded(now) && !needed[string(enrollment.Key[:])]
	})
}

// FindByName returns the enrollments with this kind and name.
func (l List) FindByName(kind pki.Kind, name pki.Name) List {
	return slices.DeleteFunc(slices.Clone(l), func(enrollment Enrollment) bool {
		return enrollment.Kind != kind || enrollment.Name != name
	})
}

// Holder returns the client that has this name and is still usable (see IsUsable), or nil.
func (l List) Holder(name pki.Name, trust *pki.Trust, now time.Time) *Enrollment {
	for _, enrollment := range l.FindByName(pki.KindClient, name) {
		if enrollment.IsUsable(trust, now) {
			return &enrollment
		}
	}
	return nil
}

// IsUsable reports whether the identity is neither expired, revoked nor invalidated by a trust list. An expired
// node is usable as long as it can still renew.
func (e *Enrollment) IsUsable(trust *pki.Trust, now time.Time) bool {
	issuance := pki.Issuance{Kind: e.Kind, Name: e.Name, Key: e.Key[:], NotBefore: time.Unix(e.Begin, 0)}
	// An enrollment does not store its pki.ListMark, because older keepers would reject the extra field. The time of
	// issue shows whether the signer had the trust list.
	if e.IssuedBefore().After(trust.MarkedSince()) {
		issuance.Mark = trust.ListMark()
	}
	return !e.HasEnded(now) && trust.CheckIssuance(issuance) == nil
}

// NameTakenReason returns the message that explains why another client cannot get this name.
func (e *Enrollment) NameTakenReason() string {
	return fmt.Sprintf("a client called %s exists since %s", e.Name, e.EnrolledAt().Format("2006-01-02 15:04 UTC"))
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

// MaxSize is the maximum size of an encoded list in bytes. It holds about 8,000 identities with typical names.
const MaxSize = 1 << 20

// Encode returns the enrollments in CBOR, each with a 2-byte length prefix. If they exceed MaxSize, it omits
// the enrollments that expire first.
func (l List) Encode() (raw []byte, err error) {
	all := make(map[int][]byte, len(l))
	size := 0
	for i, enrollment := range l {
		if all[i], err = cose.Marshal(enrollment); err != nil {
			return nil, err
		}
		size += lengthSize + len(all[i])
	}
	byEnd := slices.Collect(maps.Keys(all))
	slices.SortFunc(byEnd, func(a, b int) int { return cmp.Or(cmp.Compare(l[a].End, l[b].End), cmp.Compare(a, b)) })
	for ; size > MaxSize; byEnd = byEnd[1:] {
		size -= lengthSize + len(all[byEnd[0]])
		delete(all, byEnd[0])
	}
	for _, i := range slices.Sorted(maps.Keys(all)) {
		raw = append(binary.BigEndian.AppendUint16(raw, uint16(len(all[i]))), all[i]...)
	}
	return raw, nil
}

const lengthSize = 2

// Parse parses and validates the output of Encode, which may come from another keeper.
func Parse(raw []byte) (l List, err error) {
	if len(raw) > MaxSize {
		return nil, fmt.Errorf("enrollments: %d bytes, at most %d", len(raw), MaxSize)
	}
	for len(raw) > 0 {
		size := math.MaxInt
		if len(raw) >= lengthSize {
			size = int(binary.BigEndian.Uint16(raw)) + lengthSize
		}
		if size > len(raw) {
			return nil, errors.New("enrollments: cut off")
		}
		var enrollment Enrollment
		if err = cose.Unmarshal(raw[lengthSize:size], &enrollment); err == nil {
			err = enrollment.checkEnrollment()
		}
		if err == nil && len(l) > 0 && compareIdentity(l[len(l)-1], enrollment) >= 0 {
			err = errors.New("out of order")
		}
		if err != nil {
			return nil, fmt.Errorf("enrollment %d: %w", len(l), err)
		}
		l, raw = append(l, enrollment), raw[size:]
	}
	return l, nil
}

// maxEnd is the end of the year 9999, in seconds since 1970.
const maxEnd = 253402300799

// checkEnrollment returns an error if the enrollment is malformed.
func (e *Enrollment) checkEnrollment() error {
	_, err := pki.ParseName(string(e.Name))
	if err == nil && e.Inviter != "" {
		_, err = pki.ParseName(string(e.Inviter))
	}
	if err == nil && len(e.Grants) > 0 {
		_, err = rpcauth.ParseGrants(e.Grants)
	}
	switch {
	case err != nil:
		return err
	case e.Kind != pki.KindNode && e.Kind != pki.KindClient:
		return fmt.Errorf("unknown %s", e.Kind)
	case e.FirstBegin <= 0 || e.Begin < e.FirstBegin || e.End <= e.Begin || e.End > maxEnd:
		return errors.New("invalid times")
	case e.Inviter == "" && len(e.InviterKey) > 0 || e.Inviter != "" && len(e.InviterKey) != len(e.Key):
		return errors.New("the inviter needs both a name and a key")
	}
	return nil
}
