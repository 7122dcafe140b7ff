package keyring

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"
)

// Epoch is one generation of the gossip key.
type Epoch struct {
	// Number is at least 1. A newer epoch has a higher number.
	Number uint64
	// Created is the time at which a keeper started the epoch, in whole seconds. It is zero if unknown.
	Created time.Time
	// Statement is the keeper's signed statement about the epoch, at most MaxStatement bytes. This package
	// does not parse it. The first epoch of a cluster may have no statement.
	Statement []byte
	// Secret is the epoch's secret. It is shared by all copies of the Epoch, and
	// destroyed when the keyring removes the epoch.
	Secret *Secret
}

// EpochInfo holds the public information about an epoch.
type EpochInfo struct {
	Number      uint64
	Primary     bool
	Created     time.Time
	Fingerprint string
	Commitment  [32]byte
}

// Keyring holds up to MaxEpochs epochs of an agent, and the cluster's knock secret, which authenticates
// connection preambles. The primary epoch encrypts, and all epochs decrypt. A Keyring is safe for concurrent
// use. It exists only in memory; use a File to store it.
type Keyring struct {
	redactor
	knockSecret *Secret

	// change serializes modifications, which may include writing a file. mu guards state and is held only
	// briefly. Lock change before mu.
	change sync.Mutex
	mu     sync.RWMutex
	state
}

// state is the mutable part of a keyring. epochs is sorted by number and is never modified in place, so a
// copy of a state is a snapshot.
type state struct {
	epochs       []Epoch
	primaryEpoch uint64 // number of the primary epoch; 0 if there is none yet
	isDraft      bool   // a draft never destroys secrets; see File.Update
	isClosed     bool
}

// New returns a keyring without epochs. The keyring takes ownership of knock, the cluster's knock secret.
func New(knock *Secret) *Keyring {
	return &Keyring{redactor: redactor{"keyring"}, knockSecret: knock}
}

// Install adds an epoch and takes ownership of its secret. On an error the caller still owns the secret. The
// errors are ErrKnown, ErrConflict, ErrFull, ErrInvalidEpoch, ErrSize (for the statement) and ErrDestroyed.
func (k *Keyring) Install(e Epoch) error {
	k.change.Lock()
	defer k.change.Unlock()
	if err := k.checkNewEpoch(e); err != nil {
		return err
	}
	if stored, ok := k.copyEpoch(e.Number); ok {
		if stored.Secret.Commitment() == e.Secret.Commitment() {
			return fmt.Errorf("epoch %d: %w", e.Number, ErrKnown)
		}
		return fmt.Errorf("epoch %d: %w", e.Number, ErrConflict)
	}
	if len(k.epochs) == MaxEpochs {
		return fmt.Errorf("epoch %d: %w", e.Number, ErrFull)
	}
	k.setEpochsWith(e, k.epochs)
	return nil
}

// Replace replaces the epoch that has the number of e, and takes ownership of the new secret. A primary epoch
// stays primary. The old secret is wiped, so for a keyring in a File, call Replace inside Update. On an error
// the caller still owns the new secret. The errors are ErrUnknownEpoch and those of Install, except
// ErrConflict and ErrFull.
func (k *Keyring) Replace(e Epoch) error {
	k.change.Lock()
	defer k.change.Unlock()
	if err := k.checkNewEpoch(e); err != nil {
		return err
	}
	stored, ok := k.copyEpoch(e.Number)
	switch {
	case !ok:
		return fmt.Errorf("epoch %d: %w", e.Number, ErrUnknownEpoch)
	case stored.Secret.Commitment() == e.Secret.Commitment():
		return fmt.Errorf("epoch %d: %w", e.Number, ErrKnown)
	}
	k.setEpochsWith(e, slices.DeleteFunc(slices.Clone(k.epochs), func(e Epoch) bool {
		return e.Number == stored.Number
	}))
	if !k.isDraft {
		stored.Secret.Destroy()
	}
	return nil
}

// checkNewEpoch returns an error if e is not a valid epoch for this keyring.
func (k *Keyring) checkNewEpoch(e Epoch) error {
	if k.isClosed {
		return ErrDestroyed
	}
	if e.Number == 0 || e.Secret == nil ||
		!e.Created.IsZero() && (e.Created.Unix() < 1 || e.Created.Unix() > maxCreated) {
		return fmt.Errorf("epoch %d: %w", e.Number, ErrInvalidEpoch)
	}
	if len(e.Statement) > MaxStatement {
		return fmt.Errorf("epoch %d: a statement of %d bytes: %w", e.Number, len(e.Statement), ErrSize)
	}
	if err := e.Secret.useBytes(func([]byte) error { return nil }); err != nil {
		return fmt.Errorf("epoch %d: %w", e.Number, err)
	}
	for _, other := range k.epochs { // epochs must not share a secret, because Remove destroys it
		if other.Number != e.Number && other.Secret.Commitment() == e.Secret.Commitment() {
			return fmt.Errorf("epoch %d: %w: its secret is that of epoch %d", e.Number, ErrInvalidEpoch, other.Number)
		}
	}
	return nil
}

// setEpochsWith sets the epochs of the keyring to others plus e. The caller must hold k.change.
func (k *Keyring) setEpochsWith(e Epoch, others []Epoch) {
	e.Created = timeOf(unixOf(e.Created)) // truncate to the precision of the file
	e.Statement = bytes.Clone(e.Statement)
	next := k.state
	next.epochs = append(slices.Clone(others), e)
	slices.SortFunc(next.epochs, func(a, b Epoch) int { return cmp.Compare(a.Number, b.Number) })
	k.setState(next)
}

// Use makes epoch n the primary. The errors are ErrUnknownEpoch and ErrDestroyed.
func (k *Keyring) Use(n uint64) error {
	k.change.Lock()
	defer k.change.Unlock()
	if k.isClosed {
		return ErrDestroyed
	}
	if _, ok := k.copyEpoch(n); !ok {
		return fmt.Errorf("epoch %d: %w", n, ErrUnknownEpoch)
	}
	next := k.state
	next.primaryEpoch = n
	k.setState(next)
	return nil
}

// Remove removes epoch n and wipes its secret, so that existing copies of the Epoch can no longer derive
// keys. For a keyring in a File, call Remove inside Update, so that the file is saved before the secret is
// wiped. The errors are ErrPrimary, ErrUnknownEpoch and ErrDestroyed.
func (k *Keyring) Remove(n uint64) error {
	k.change.Lock()
	defer k.change.Unlock()
	if k.isClosed {
		return ErrDestroyed
	}
	removed, ok := k.copyEpoch(n)
	if !ok {
		return fmt.Errorf("epoch %d: %w", n, ErrUnknownEpoch)
	}
	if n == k.primaryEpoch {
		return fmt.Errorf("epoch %d: %w", n, ErrPrimary)
	}
	next := k.state
	next.epochs = slices.DeleteFunc(slices.Clone(k.epochs), func(e Epoch) bool { return e.Number == n })
	k.setState(next)
	if !k.isDraft {
		removed.Secret.Destroy()
	}
	return nil
}

// Primary returns the epoch that encrypts. Before the first Use it returns a zero Epoch, whose nil Secret
// returns ErrDestroyed from Derive.
func (k *Keyring) Primary() Epoch {
	s := k.snapshotState()
	e, _ := s.copyEpoch(s.primaryEpoch)
	return e
}

// Get returns epoch n and reports whether the keyring has it.
func (k *Keyring) Get(n uint64) (Epoch, bool) { return k.snapshotState().copyEpoch(n) }

// List returns the public information about all epochs, sorted by number.
func (k *Keyring) List() []EpochInfo {
	s := k.snapshotState()
	list := make([]EpochInfo, 0, len(s.epochs))
	for _, e := range s.epochs {
		list = append(list, EpochInfo{
			Number:      e.Number,
			Primary:     e.Number == s.primaryEpoch,
			Created:     e.Created,
			Fingerprint: e.Secret.Fingerprint(),
			Commitment:  e.Secret.Commitment(),
		})
	}
	return list
}

// Knock returns the cluster's knock secret, which authenticates connection preambles.
func (k *Keyring) Knock() *Secret { return k.knockSecret }

// Destroy wipes every secret of the keyring. It is safe to call twice. On the draft of File.Update it wipes
// nothing, and makes the update fail.
func (k *Keyring) Destroy() {
	k.change.Lock()
	defer k.change.Unlock()
	epochs, draft := k.epochs, k.isDraft
	k.setState(state{isClosed: true})
	if draft {
		return
	}
	for _, e := range epochs {
		e.Secret.Destroy()
	}
	k.knockSecret.Destroy()
}

func (k *Keyring) snapshotState() state {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.state
}

// setState replaces the state. The caller must hold k.change.
func (k *Keyring) setState(next state) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.state = next
}

// copyEpoch returns epoch n with a copy of its statement, which the caller may modify.
func (s state) copyEpoch(n uint64) (Epoch, bool) {
	for _, e := range s.epochs {
		if e.Number == n {
			e.Statement = bytes.Clone(e.Statement)
			return e, true
		}
	}
	return Epoch{}, false
}

// image returns the file content for this state.
func (s state) image(knock *Secret) image {
	i := image{knockSecret: knock, primaryEpoch: s.primaryEpoch}
	for _, e := range s.epochs {
		i.epochs = append(i.epochs, imageEpoch{e.Number, unixOf(e.Created), e.Statement, e.Secret})
	}
	return i
}

// fromImage returns a keyring with its own copies of the secrets in i.
func fromImage(i image) (_ *Keyring, err error) {
	k := New(nil)
	defer func() {
		if err != nil {
			k.Destroy()
		}
	}()
	if k.knockSecret, err = secretOf(i.knockSecret); err != nil {
		return nil, err
	}
	for _, e := range i.epochs {
		secret, err := secretOf(e.secret)
		if err != nil {
			return nil, err
		}
		k.epochs = append(k.epochs, Epoch{e.number, timeOf(e.createdAt), statementOf(e.statement), secret})
	}
	k.primaryEpoch = i.primaryEpoch
	return k, nil
}

// secretOf copies a secret from a parsed image into a new Secret.
func secretOf(s secretSource) (*Secret, error) { return copySecret(s.(plainSecret)) }

// statementOf returns a copy of raw, or nil if raw is empty.
func statementOf(raw []byte) []byte {
	if len(raw) == 0 {
		return nil
	}
	return bytes.Clone(raw)
}
