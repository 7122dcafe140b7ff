package enrollments

import (
	"cmp"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
)

const (
	// nearlyFullSize is the size above which a keeper refuses invitations. The rest of MaxSize serves renewals,
	// commands and the entries of other keepers.
	nearlyFullSize = MaxSize * 7 / 8

	// maxAhead is how far in the future an entry of a nearly full list may be dated.
	maxAhead = 24 * time.Hour

	// overflowName is the name of an entry without a key that stands for the identities that an overflow has dropped.
	// As an ordinary entry, it reaches the disk and other keepers of all versions, and expires with these identities.
	overflowName = "list.overflow"
)

// MakeRoom drops entries if the list is nearly full, and reports whether the list then has room for invitations. It
// drops the revoked entries without valid guests, and entries from the far future. Only above MaxSize does it drop
// valid entries; see IsPartial.
func (b *Book) MakeRoom(trust *pki.Trust, now time.Time) (hasRoom bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.list.estimateSize() <= nearlyFullSize || b.list.encodedSize() <= nearlyFullSize {
		return true
	}
	next := b.list.withoutUnneeded(func(e Enrollment) bool {
		return !e.IsUsable(trust, now) && !e.IsOverflow() || e.EnrolledAt().After(now.Add(maxAhead))
	})
	size := next.encodedSize()
	if size > MaxSize {
		next = next.withoutExcess(size-MaxSize, now)
	}
	b.replaceLocked(next)
	return size <= nearlyFullSize
}

// withoutExcess replaces the entries that expire first by a record of the overflow, and so saves excess bytes.
func (l List) withoutExcess(excess int, now time.Time) List {
	begin := now.Add(-pki.Backdate).Unix()
	overflow := Enrollment{
		Kind: pki.KindClient, Name: overflowName, FirstBegin: begin, Begin: begin, End: maxEnd, ByCommand: true,
	}
	byEnd := slices.SortedStableFunc(slices.Values(l), func(a, b Enrollment) int { return cmp.Compare(a.End, b.End) })
	for excess += (List{overflow}).encodedSize(); excess > 0; byEnd = byEnd[1:] {
		excess -= List(byEnd[:1]).encodedSize()
		overflow.End = min(max(byEnd[0].End, begin)+int64(pki.ReturnTime/time.Second), maxEnd)
	}
	return List(byEnd).Merge(overflow)
}

// estimateSize returns an upper limit of encodedSize, and is much faster.
func (l List) estimateSize() (size int) {
	const fixedSize = 120 // two keys, three times and all headers
	for _, e := range l {
		size += fixedSize + len(e.Name) + len(e.Inviter)
		for _, grant := range e.Grants {
			size += 2 + len(grant)
		}
	}
	return size
}

func (l List) encodedSize() (size int) {
	for _, e := range l {
		raw, _ := cose.Marshal(e) // Encode returns the error
		size += lengthSize + len(raw)
	}
	return size
}

// IsOverflow reports whether the entry records an overflow, and describes no identity.
func (e *Enrollment) IsOverflow() bool { return e.Name == overflowName && e.Key == Key{} }

// IsPartial reports whether an overflow has dropped identities that may still be valid.
func (l List) IsPartial(trust *pki.Trust, now time.Time) bool {
	return slices.ContainsFunc(l, func(e Enrollment) bool {
		return e.IsOverflow() && !e.HasEnded(now) && e.IssuedBefore().After(trust.MarkedSince())
	})
}
