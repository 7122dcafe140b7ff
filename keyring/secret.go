package keyring

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
)

// SecretSize is the length of a secret in bytes.
const SecretSize = 32

// Labels for the values that this package derives from a secret. Callers must not use them with Derive.
const (
	commitmentLabel  = "secgossip/1 commitment"
	fingerprintLabel = "secgossip/1 fingerprint"
)

// Secret is SecretSize random bytes, held in locked memory, from which keys are
// derived. It is safe for concurrent use. It prints as its fingerprint.
type Secret struct {
	redactor
	memory     lockedBuffer
	commitment [32]byte
}

// NewSecret generates a random secret. The error is ErrLockedMemory.
func NewSecret() (*Secret, error) { return newSecret(fillRandom) }

func fillRandom(raw []byte) error {
	_, err := rand.Read(raw)
	return err
}

// SecretFrom copies raw, which must have SecretSize bytes, into a new secret. It wipes raw, also on an error.
// The errors are ErrSize and ErrLockedMemory.
func SecretFrom(raw []byte) (*Secret, error) {
	defer wipeBytes(raw)
	return copySecret(raw)
}

// copySecret is like SecretFrom, but does not wipe raw.
func copySecret(raw []byte) (*Secret, error) {
	if len(raw) != SecretSize {
		return nil, fmt.Errorf("a secret of %d bytes: %w", len(raw), ErrSize)
	}
	return newSecret(func(memory []byte) error {
		copy(memory, raw)
		return nil
	})
}

func newSecret(fill func(raw []byte) error) (*Secret, error) {
	memory, err := newLocked(SecretSize)
	if err != nil {
		return nil, err
	}
	s := &Secret{memory: memory}
	err = memory.fill(func(raw []byte) error {
		if err := fill(raw); err != nil {
			return err
		}
		// The commitment is public. It is stored, so that a destroyed secret can still be identified.
		s.commitment = [32]byte(deriveBytes(nil, []byte(commitmentLabel), len(s.commitment), raw))
		s.text = fingerprint(fingerprintLabel, s.commitment[:])
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Derive returns a key of size bytes: HKDF-SHA256 with the input prefix || secret, no salt, and info. prefix
// is another shared secret, such as a result of Agree, or nil. info names the purpose of the key. The caller
// must wipe the key. The errors are ErrDestroyed, and ErrSize unless size is 1 to 8,160.
func (s *Secret) Derive(prefix, info []byte, size int) ([]byte, error) {
	if size < 1 || size > maxDerived {
		return nil, fmt.Errorf("deriving %d bytes: %w", size, ErrSize)
	}
	var key []byte
	err := s.useBytes(func(raw []byte) error {
		key = deriveBytes(nil, info, size, prefix, raw)
		return nil
	})
	return key, err
}

// Commitment returns a public hash that identifies the secret without revealing it. Two secrets are equal if
// their commitments are equal. It also works after Destroy, and returns zero for a nil secret.
func (s *Secret) Commitment() [32]byte {
	if s == nil {
		return [32]byte{}
	}
	return s.commitment
}

// WriteTo writes the raw SecretSize bytes of the secret to w. It is the only way to export a secret without
// encryption. Use it only for a TLS stream to a member whose certificate, credential and membership were just
// checked. A blocked writer does not block Destroy.
func (s *Secret) WriteTo(w io.Writer) (int64, error) {
	raw := make([]byte, 0, SecretSize)
	raw, err := s.appendTo(raw)
	if err != nil {
		return 0, err
	}
	defer wipeBytes(raw)
	n, err := w.Write(raw)
	return int64(n), err
}

// appendTo appends the secret's bytes to dst, which must have room for them.
func (s *Secret) appendTo(dst []byte) ([]byte, error) {
	err := s.useBytes(func(raw []byte) error {
		dst = append(dst, raw...)
		return nil
	})
	return dst, err
}

// Fingerprint returns 8 hexadecimal digits of a hash of the commitment, for display. It also works after
// Destroy, and returns "none" for a nil secret.
func (s *Secret) Fingerprint() string {
	if s == nil {
		return redactor{}.String()
	}
	return s.String()
}

// Destroy wipes the secret. It is safe to call twice or on nil.
func (s *Secret) Destroy() {
	if s != nil {
		s.memory.wipeAndFree()
	}
}

func (s *Secret) useBytes(f func(raw []byte) error) error {
	if s == nil {
		return ErrDestroyed
	}
	return s.memory.useLockedBytes(f)
}

// fingerprint returns the first 4 bytes of SHA-256(label || 0 || public) in hex. That is enough for a person
// to distinguish a few keys, and no security decision uses it.
func fingerprint(label string, public []byte) string {
	sum := sha256.Sum256(append([]byte(label+"\x00"), public...))
	return hex.EncodeToString(sum[:4])
}

// MAC returns the HMAC-SHA256 of data with the secret as the key. A secret that is used for MAC, such as the
// knock secret, must have no other use. The error is ErrDestroyed.
func (s *Secret) MAC(data []byte) ([sha256.Size]byte, error) {
	var sum [sha256.Size]byte
	err := s.useBytes(func(raw []byte) error {
		withErasure(func() {
			k := &kdf{innerHash: sha256.New(), outerHash: sha256.New()}
			defer k.wipeHashes()
			k.computeMAC(raw, data)
			sum = k.sum
		})
		return nil
	})
	return sum, err
}
