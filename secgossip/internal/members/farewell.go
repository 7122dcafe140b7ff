package members

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// SpreadLeaveMessage tells the others that this node leaves for good. Protocol 3.9.
func (l *List) SpreadLeaveMessage(raw []byte) { l.config.Removals.Spread(raw) }

// isLeaveMessage reports whether the node itself has said that it is gone, and no client.
func (r Removal) isLeaveMessage() bool { return r.ClientKey == [32]byte{} }

// verifyRemoval verifies the word of a client that a member is gone, or of the member itself. A late one is as old as
// those that are still held, and counts if it was valid when it was signed.
func (l *List) verifyRemoval(raw []byte, late bool) (Removal, error) {
	now := l.config.Now()
	if farewell, err := wire.ParseLeaveMessage(raw); err == nil {
		return l.verifyLeaveMessage(farewell, now)
	}
	if late {
		signed, err := l.config.SigningTime(raw)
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
	return l.config.Verify(raw, now)
}

func (l *List) verifyLeaveMessage(farewell wire.SignedLeaveMessage, now time.Time) (Removal, error) {
	p := l.config.Roster.Get(pki.Name(farewell.Name))
	if p == nil {
		return Removal{}, ErrUnknown
	}
	if err := farewell.Verify(p.Credential.SigningKey, l.config.Cluster); err != nil {
		return Removal{}, err
	}
	return Removal{Node: farewell.Name, Key: keyDigest(p), Sequence: farewell.Sequence, Issued: now}, nil
}

// Removals returns the removals and farewells that hold, for a member that may have missed them, and what identifies
// all of them. If they are too long for a stream, it returns some at random.
func (l *List) Removals() (digest [sha256.Size]byte, items [][]byte) {
	l.removals.mu.Lock()
	defer l.removals.mu.Unlock()
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(l.removals.byNode)) {
		raw := l.removals.byNode[name].raw
		sum.Write(raw)
		items = append(items, raw)
	}
	rand.Shuffle(len(items), func(i, j int) { items[i], items[j] = items[j], items[i] })
	size := 0
	for i, raw := range items {
		if size += wire.LengthSize + len(raw); size > wire.MaxRemovals {
			items = items[:i]
			break
		}
	}
	return [sha256.Size]byte(sum.Sum(nil)), items
}

// LearnRemoval takes in a removal or a farewell that another member holds: this node may have been off when all others
// heard of it.
func (l *List) LearnRemoval(raw []byte) error {
	if l.removals.verified.Has(raw) {
		return nil
	}
	r, err := l.verifyRemoval(raw, true)
	if errors.Is(err, ErrUnknown) {
		return nil // the node was forgotten here
	}
	if err == nil {
		l.storeRemoval(signedRemoval{Removal: r, raw: bytes.Clone(raw)})
		l.requestReap()
	}
	return err
}
