// Package enrollments knows whom the keepers of a cluster have let in, and which client asked for it.
//
// Each keeper notes whom it has issued a certificate, and takes in what the other keepers have noted. So all of it is
// known while one of them is away, or lost. Certificates and tokens say nothing of it.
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

// Enrollment is a client or a node that a keeper has issued.
type Enrollment struct {
	Kind   pki.Kind        `cbor:"1,keyasint"`
	Name   pki.Name        `cbor:"2,keyasint"`
	Key    [32]byte        `cbor:"3,keyasint"` // its signing key
	Begin  int64           `cbor:"4,keyasint"` // of its certificates and tokens the latest begin, in seconds since 1970
	End    int64           `cbor:"5,keyasint"` // and the latest end
	Grants []rpcauth.Grant `cbor:"6,keyasint,omitempty"`

	// The client that invited it first, and when its certificate began then. Without a name it is not known who did:
	// an earlier version has issued it, or a command on the host of a keeper.
	Inviter    pki.Name `cbor:"7,keyasint,omitempty"`
	InviterKey []byte   `cbor:"8,keyasint,omitempty"`
	FirstBegin int64    `cbor:"9,keyasint"`

	ByCommand bool `cbor:"10,keyasint,omitempty"` // on the host of a keeper, and so by nobody's invitation
}

// EnrolledAt is when it was let in.
func (e *Enrollment) EnrolledAt() time.Time {
	return time.Unix(e.FirstBegin, 0).UTC().Add(pki.Backdate)
}

// IssuedBefore is the time before which all that was issued for it was issued.
func (e *Enrollment) IssuedBefore() time.Time {
	return time.Unix(e.Begin, 0).UTC().Add(pki.Backdate + time.Second)
}

// HasEnded reports whether nothing that was issued for it is of any use, and no keeper renews it.
func (e *Enrollment) HasEnded(now time.Time) bool {
	end := time.Unix(e.End, 0)
	if e.Kind == pki.KindNode {
		end = end.Add(pki.ReturnTime)
	}
	return now.After(end.Add(pki.Tolerance))
}

// FromToken is the client of a token.
func FromToken(t *rpcauth.Token) Enrollment {
	return Enrollment{
		Kind: pki.KindClient, Name: t.Subject, Key: [32]byte(t.Key), Grants: t.Grants,
		Begin: t.NotBefore.Unix(), End: t.NotAfter.Unix(), FirstBegin: t.NotBefore.Unix(),
	}
}

// List is what is known, in the order of sort. Each identity is there once: a renewed one begins when the first did.
type List []Enrollment

func compareIdentity(a, b Enrollment) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), bytes.Compare(a.Key[:], b.Key[:]))
}

// isSame reports whether nothing more is known of one than of the other.
func isSame(a, b Enrollment) bool {
	return compareIdentity(a, b) == 0 && a.Begin == b.Begin && a.End == b.End && slices.Equal(a.Grants, b.Grants) &&
		a.Inviter == b.Inviter && bytes.Equal(a.InviterKey, b.InviterKey) && a.FirstBegin == b.FirstBegin && a.ByCommand == b.ByCommand
}

// mergeWith returns what two keepers know together of one identity. In whatever order keepers tell each other, all come to
// know the same. The first inviter stays on record when the same key is invited again.
func (e Enrollment) mergeWith(other Enrollment) Enrollment {
	first, latest := e, e
	if cmp.Or(compareInviterKnown(other, e), cmp.Compare(other.FirstBegin, e.FirstBegin), cmp.Compare(other.Inviter, e.Inviter), bytes.Compare(other.InviterKey, e.InviterKey)) < 0 {
		first = other
	}
	if cmp.Or(cmp.Compare(other.Begin, e.Begin), slices.Compare(other.Grants, e.Grants)) > 0 {
		latest = other
	}
	latest.Inviter, latest.InviterKey, latest.FirstBegin = first.Inviter, first.InviterKey, first.FirstBegin
	latest.End, latest.ByCommand = max(e.End, other.End), e.ByCommand || other.ByCommand
	return latest
}

// compareInviterKnown puts the one first of which it is known who invited it.
func compareInviterKnown(a, b Enrollment) int {
	switch {
	case a.Inviter != "" && b.Inviter == "":
		return -1
	case a.Inviter == "" && b.Inviter != "":
		return 1
	}
	return 0
}

// Merge returns the list with more in it.
func (l List) Merge(more ...Enrollment) List {
	all := slices.Concat(l, more)
	slices.SortStableFunc(all, compareIdentity)
	var merged List
	for _, one := range all {
		if last := len(merged) - 1; last >= 0 && compareIdentity(merged[last], one) == 0 {
			merged[last] = merged[last].mergeWith(one)
		} else {
			merged = append(merged, one)
		}
	}
	return merged
}

// WithoutExpired returns the list without what has ended, but with whoever invited somebody who has not: that is what leads
// from a client to all that it has let in.
func (l List) WithoutExpired(now time.Time) List {
	needed := make(map[string]bool)
	for _, one := range l {
		if !one.HasEnded(now) {
			needed[string(one.InviterKey)] = true
		}
	}
	for more := true; more; {
		more = false
		for _, one := range l {
			if needed[string(one.Key[:])] && !needed[string(one.InviterKey)] {
				needed[string(one.InviterKey)], more = true, true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(l), func(one Enrollment) bool { return one.HasEnded(now) && !needed[string(one.Key[:])] })
}

// FindByName returns what is known of a name.
func (l List) FindByName(kind pki.Kind, name pki.Name) List {
	return slices.DeleteFunc(slices.Clone(l), func(one Enrollment) bool { return one.Kind != kind || one.Name != name })
}

// Holder returns the client that has a name: its certificate has not ended, and was not revoked.
func (l List) Holder(name pki.Name, trust *pki.Trust, now time.Time) *Enrollment {
	for _, one := range l.FindByName(pki.KindClient, name) {
		if one.IsUsable(trust, now) {
			return &one
		}
	}
	return nil
}

// IsUsable reports whether the identity can still be used. A node that was away can return with an expired certificate.
func (e *Enrollment) IsUsable(trust *pki.Trust, now time.Time) bool {
	return !e.HasEnded(now) && trust.CheckRevoked(e.Kind, e.Name, e.Key[:], time.Unix(e.Begin, 0)) == nil && !e.isUnlisted(trust)
}

// isUnlisted reports whether a trust list has ended the identity. The time of issue decides. An enrollment has no mark,
// because older keepers could not read it then.
func (e *Enrollment) isUnlisted(trust *pki.Trust) bool {
	var mark pki.ListMark
	if e.IssuedBefore().After(trust.MarkedSince()) {
		mark = trust.ListMark()
	}
	_, err := trust.CheckList(e.Kind, e.Name, e.Key[:], cose.KeyID{}, mark)
	return err != nil
}

// NameTakenReason says of a client that has a name why no other one gets it.
func (e *Enrollment) NameTakenReason() string {
	return fmt.Sprintf("a client called %s exists since %s", e.Name, e.EnrolledAt().Format("2006-01-02 15:04 UTC"))
}

// InvitedBy returns whom a client has invited, and whom these have, and so on. The client counts by its name and by all
// keys that it had, the others count by their keys alone, because other identities may have their names by now. The
// holder of the key trusted, and the identities that it has invited, are left out.
func (l List) InvitedBy(client pki.Name, trusted []byte) (all List) {
	by := make(map[string]bool)
	var keys [][32]byte
	for _, one := range l.FindByName(pki.KindClient, client) {
		keys = append(keys, one.Key)
		by[string(one.Key[:])] = true
	}
	found := make(map[int]bool)
	for more := true; more; {
		more = false
		for i, one := range l {
			if found[i] || !by[string(one.InviterKey)] && one.Inviter != client || bytes.Equal(one.Key[:], trusted) {
				continue
			}
			found[i], by[string(one.Key[:])], more = true, true, true
		}
	}
	for i, one := range l {
		if found[i] && !(one.Kind == pki.KindClient && one.Name == client) && !slices.Contains(keys, one.Key) {
			all = append(all, one)
		}
	}
	slices.SortStableFunc(all, func(a, b Enrollment) int {
		return cmp.Or(cmp.Compare(a.FirstBegin, b.FirstBegin), cmp.Compare(b.Kind, a.Kind))
	})
	return all
}

// MaxSize is how long an encoded list can be, in bytes: 8,000 identities with the usual names.
const MaxSize = 1 << 20

// Encode writes each enrollment behind its length in 2 bytes. If they do not fit into MaxSize, the enrollments that end
// first are left out.
func (l List) Encode() (raw []byte, err error) {
	all := make(map[int][]byte, len(l))
	size := 0
	for i, one := range l {
		if all[i], err = cose.Marshal(one); err != nil {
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

// Parse reads what Encode has written, here or at another keeper.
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
		var one Enrollment
		if err = cose.Unmarshal(raw[lengthSize:size], &one); err == nil {
			err = one.check()
		}
		if err == nil && len(l) > 0 && compareIdentity(l[len(l)-1], one) >= 0 {
			err = errors.New("out of order")
		}
		if err != nil {
			return nil, fmt.Errorf("enrollment %d: %w", len(l), err)
		}
		l, raw = append(l, one), raw[size:]
	}
	return l, nil
}

// maxEnd is the end of the year 9999, in seconds since 1970.
const maxEnd = 253402300799

// check refuses what no keeper writes.
func (e *Enrollment) check() error {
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
		return errors.New("impossible times")
	case e.Inviter == "" && len(e.InviterKey) > 0 || e.Inviter != "" && len(e.InviterKey) != len(e.Key):
		return errors.New("a key without its client, or the other way round")
	}
	return nil
}
