package keyring

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"errors"
	"io"
	"slices"
	"sync/atomic"
)

// SigningKey is an Ed25519 private key held in locked memory. It implements
// crypto.Signer, so certificates, TLS and COSE sign with it without seeing it.
// It is safe for concurrent use. It prints as the fingerprint of its public key.
type SigningKey struct {
	redactor
	memory    lockedBuffer // seed || public key, the format of crypto/ed25519
	publicKey ed25519.PublicKey
	external  *externalKey // replaces memory if it is not nil
}

// externalKey is a key that another program holds.
type externalKey struct {
	crypto.Signer
	isDestroyed atomic.Bool
}

// NewSigningKey generates a random key. The error is ErrLockedMemory.
func NewSigningKey() (*SigningKey, error) { return newSigningKey(fillRandom) }

// ExternalSigningKey returns a key that signs through signer, such as a key in ssh-agent. The key cannot be stored.
// The error is ErrForeign unless signer has an Ed25519 key.
func ExternalSigningKey(signer crypto.Signer) (*SigningKey, error) {
	public, ok := signer.Public().(ed25519.PublicKey)
	if !ok {
		return nil, ErrForeign
	}
	k := &SigningKey{publicKey: public, external: &externalKey{Signer: signer}}
	k.text = fingerprint("secgossip/1 signing key", public)
	return k, nil
}

func newSigningKey(fill func(seed []byte) error) (*SigningKey, error) {
	memory, err := newLocked(ed25519.PrivateKeySize)
	if err != nil {
		return nil, err
	}
	k := &SigningKey{memory: memory}
	err = memory.fill(func(raw []byte) error {
		if err := fill(raw[:ed25519.SeedSize]); err != nil {
			return err
		}
		withErasure(func() {
			expanded := ed25519.NewKeyFromSeed(raw[:ed25519.SeedSize])
			copy(raw[ed25519.SeedSize:], expanded[ed25519.SeedSize:])
			wipeBytes(expanded)
		})
		k.publicKey = bytes.Clone(raw[ed25519.SeedSize:])
		k.text = fingerprint("secgossip/1 signing key", k.publicKey)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return k, nil
}

// Public returns the public key, an ed25519.PublicKey.
func (k *SigningKey) Public() crypto.PublicKey { return slices.Clone(k.publicKey) }

// Sign signs message, which must not be hashed. It ignores the reader, because Ed25519 needs no randomness. opts must
// be nil or crypto.Hash(0); Ed25519ph and Ed25519ctx return an error. A destroyed key returns ErrDestroyed.
func (k *SigningKey) Sign(_ io.Reader, message []byte, opts crypto.SignerOpts) ([]byte, error) {
	if opts != nil && opts != crypto.Hash(0) {
		return nil, errors.New("signing: only plain Ed25519 is supported")
	}
	if k.external != nil && !k.external.isDestroyed.Load() {
		return k.external.Sign(nil, message, crypto.Hash(0))
	}
	signature := make([]byte, ed25519.SignatureSize)
	err := k.memory.useLockedBytes(func(raw []byte) error {
		withErasure(func() {
			// crypto/ed25519 caches the expanded key under a weak pointer to the key. The runtime aborts for
			// a weak pointer outside the Go heap, so sign with a temporary heap copy. See lockedBuffer for
			// the copies that remain.
			private := bytes.Clone(raw)
			copy(signature, ed25519.Sign(private, message))
			wipeBytes(private)
		})
		return nil
	})
	if err != nil {
		return nil, err
	}
	return signature, nil
}

// Fingerprint returns 8 hexadecimal digits of a hash of the public key, for display.
func (k *SigningKey) Fingerprint() string { return k.String() }

// Destroy wipes the key. It is safe to call twice or on nil.
func (k *SigningKey) Destroy() {
	if k != nil {
		k.memory.wipeAndFree()
		if k.external != nil {
			k.external.isDestroyed.Store(true)
		}
	}
}

// pem returns the key as PKCS #8 in PEM, in locked memory.
func (k *SigningKey) pem() (lockedBuffer, error) { return encodePEM(k.memory, signingPrefix) }

// parseSigningKey parses the output of SigningKey.pem.
func parseSigningKey(text []byte) (*SigningKey, error) {
	return newSigningKey(func(seed []byte) error { return decodePEM(seed, text, signingPrefix) })
}

// StoreSigningKey encrypts k with l and writes it to path, which must not exist. The plaintext is PKCS #8 in PEM. The
// root key is stored in the same way, with a PassphraseLocker. The errors are those of Locker.WriteFile.
func StoreSigningKey(path string, l *Locker, k *SigningKey) error {
	return storePEM(path, l, k.pem)
}

// LoadSigningKey reads a file that StoreSigningKey wrote. The errors are those of CheckSecretFile and
// Locker.Open, and ErrForeign if the file does not hold an Ed25519 key.
func LoadSigningKey(path string, l *Locker) (*SigningKey, error) {
	return loadPEM(path, l, parseSigningKey)
}
