package pki

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
)

// MaxTrustLists is the maximum number of trust lists that a host holds. A host holds more than one list only if
// operators signed lists without knowledge of each other.
const MaxTrustLists = 4

// ListMark identifies the keys that trust lists have invalidated. It is zero without a list. An attacker cannot
// compute the mark before there is a list. Each identity contains the mark that its signer knew, which shows that the
// signer had the list.
type ListMark = [4]byte

// listSet holds the trust lists of a host and their combined content. It is never changed, only replaced.
type listSet struct {
	lists  []*signedList // sorted by id
	digest [32]byte

	nodes     []ListEntry // nodes that are on all lists
	endedKeys []ListEntry // keys that any list has invalidated
	salts     []ListEntry
	mark      ListMark
	markedAt  time.Time
}

// combineLists returns the set of trust lists that no other list replaces, cut to MaxTrustLists. Lists of a later
// root key replace all lists of earlier root keys. The result does not depend on the order of the lists.
func combineLists(all []*signedList, known roots) (set listSet) {
	rootOf := func(list *signedList) int { return known.findRoot(list.message.KeyID[:]) }
	for _, list := range all {
		isReplaced := slices.ContainsFunc(all, func(other *signedList) bool {
			return rootOf(other) > rootOf(list) || rootOf(other) == rootOf(list) && hasEntry(other.replacedIDs, list.id)
		})
		if !isReplaced {
			set.lists = append(set.lists, list)
		}
	}
	slices.SortFunc(set.lists, func(a, b *signedList) int { return compareEntries(a.id, b.id) })
	set.lists = slices.CompactFunc(set.lists, func(a, b *signedList) bool { return a.id == b.id })
	set.lists = set.lists[:min(len(set.lists), MaxTrustLists)]

	digest := sha256.New()
	set.nodes = slices.Clone(set.lists[0].Nodes)
	for _, list := range set.lists {
		digest.Write(list.raw)
		set.nodes = slices.DeleteFunc(set.nodes, func(node ListEntry) bool { return !hasEntry(list.Nodes, node) })
		set.endedKeys, set.salts = sortEntries(slices.Concat(set.endedKeys, list.Ended)),
			sortEntries(slices.Concat(set.salts, list.salts))
		if list.markedAt.After(set.markedAt) {
			set.markedAt = list.markedAt
		}
	}
	salts := sha256.Sum256(encodeEntries(set.salts))
	set.digest, set.mark = [32]byte(digest.Sum(nil)), ListMark(salts[:])
	return set
}

// AddTrustList verifies a trust list and stores it if no other list replaces it. The source of the list
// does not matter, because a root key has signed it. Errors wrap ErrProfile, ErrUnknownSigner,
// ErrRootReplaced or cose.ErrSignature.
func (t *Trust) AddTrustList(raw []byte) (added bool, err error) { return t.addTrustList(raw, false) }

// RestoreTrustList is AddTrustList for a list that this host has stored in an earlier run. Such a list stays in force
// after its root key was replaced, until a list of the new root key arrives.
func (t *Trust) RestoreTrustList(raw []byte) error {
	_, err := t.addTrustList(raw, true)
	return err
}

func (t *Trust) addTrustList(raw []byte, isStored bool) (added bool, err error) {
	if t.HoldsTrustList(raw) {
		return false, nil
	}
	list, err := parseTrustList(raw)
	if err != nil {
		return false, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch by := t.roots.findRoot(list.message.KeyID[:]); {
	case by < 0:
		err = ErrUnknownSigner
	case t.roots.list[by].retirement != nil && !isStored:
		err = ErrRootReplaced
	default:
		err = list.message.Verify(t.roots.list[by].cert().PublicKey.(ed25519.PublicKey),
			cose.Context(trustListLabel, t.cluster))
	}
	if err != nil {
		return false, fmt.Errorf("trust list: %w", err)
	}
	before := t.lists.digest
	t.lists = combineLists(append(slices.Clone(t.lists.lists), list), t.roots)
	return t.lists.digest != before, nil
}

func (t *Trust) storedLists() listSet {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.lists
}

// TrustLists returns the current signed trust lists, to send to other hosts. The caller must not modify them.
func (t *Trust) TrustLists() (all [][]byte) {
	for _, list := range t.storedLists().lists {
		all = append(all, list.raw)
	}
	return all
}

// TrustListDigest returns the SHA-256 of TrustLists, or zeros if there is no list.
func (t *Trust) TrustListDigest() [32]byte { return t.storedLists().digest }

// TrustListIDs returns the ids of the current trust lists.
func (t *Trust) TrustListIDs() (ids []ListEntry) {
	for _, list := range t.storedLists().lists {
		ids = append(ids, list.id)
	}
	return ids
}

// HoldsTrustList reports whether raw is one of the current trust lists of this host.
func (t *Trust) HoldsTrustList(raw []byte) bool {
	return slices.ContainsFunc(t.storedLists().lists, func(list *signedList) bool { return bytes.Equal(list.raw, raw) })
}

// HasTrustList reports whether the host holds a trust list, or another list that replaces it.
func (t *Trust) HasTrustList(id ListEntry) bool {
	return slices.ContainsFunc(t.storedLists().lists, func(list *signedList) bool {
		return list.id == id || hasEntry(list.replacedIDs, id)
	})
}

// ListMark returns the mark of the stored trust lists, or zeros if there is no list. A signer puts this mark into
// each new identity, to prove that the identity was signed after the lists.
func (t *Trust) ListMark() ListMark { return t.storedLists().mark }

// MarkedSince returns the first full second after the root key signed the first trust list with the current
// ListMark. It is the zero time without a list.
func (t *Trust) MarkedSince() time.Time { return t.storedLists().markedAt }
