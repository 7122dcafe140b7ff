package members

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/limit/pace"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// isLeaveMessage reports whether the node itself signed the removal, instead of a client.
func (r Removal) isLeaveMessage() bool { return r.ClientKey == [32]byte{} }

// verifyRemoval verifies a client's removal or a member's leave message. If late is true, a client's removal
// is verified as of its signing time, and may be up to removalLifetime old.
func (l *List) verifyRemoval(raw []byte, late bool) (Removal, error) {
	now := l.config.Now()
	if leaveMessage, err := wire.ParseLeaveMessage(raw); err == nil {
		return l.verifyLeaveMessage(leaveMessage, now)
	}
	if late {
		signed, err := l.config.Verifier.RemovalTime(raw)
		if err != nil {
			return Removal{}, err
		}
		if now.Sub(signed) >= l.removalLifetime() {
			return Removal{}, pki.ErrExpired
		}
		if signed.Before(now) {
			now = signed
		}
	}
	return l.config.Verifier.VerifyRemoval(raw, now)
}

func (l *List) verifyLeaveMessage(leaveMessage wire.SignedLeaveMessage, now time.Time) (Removal, error) {
	p := l.config.Roster.Get(pki.Name(leaveMessage.Name))
	if p == nil {
		return Removal{}, ErrUnknown
	}
	if err := leaveMessage.Verify(p.Credential.SigningKey, l.config.Cluster); err != nil {
		return Removal{}, err
	}
	return Removal{Node: leaveMessage.Name, Key: keyDigest(p), Sequence: leaveMessage.Sequence, Issued: now}, nil
}

// Removals returns the stored removals and leave messages, for a member that may have missed them, and a
// digest of all of them. If they exceed the size limit of a stream, it returns a random subset.
func (l *List) Removals() (digest [sha256.Size]byte, items [][]byte) {
	l.removals.mu.Lock()
	defer l.removals.mu.Unlock()
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(l.removals.byNode)) {
		if l.isLongAbsent(l.config.Roster.Get(pki.Name(name))) {
			continue // new members lack this host's record, so the digests would always differ
		}
		raw := l.removals.byNode[name].raw
		sum.Write(raw)
		items = append(items, raw)
	}
	rand.Shuffle(len(items), func(i, j int) { items[i], items[j] = items[j], items[i] })
	size := 0
	for i, raw := range items {
		size += wire.LengthSize + len(raw)
		if size > wire.MaxRemovals {
			items = items[:i]
			break
		}
	}
	return [sha256.Size]byte(sum.Sum(nil)), items
}

// LearnRemoval verifies and stores a removal or leave message from another member's list. This node may have
// been down when the removal was gossiped.
func (l *List) LearnRemoval(raw []byte) error {
	if l.removals.verifiedDigests.Has(raw) {
		return nil
	}
	r, err := l.verifyRemoval(raw, true)
	if errors.Is(err, ErrUnknown) {
		return nil // this node has already forgotten the member
	}
	if err == nil {
		l.storeRemoval(signedRemoval{Removal: r, raw: bytes.Clone(raw)})
		pace.WakeLoop(l.reapRequests)
	}
	return err
}
