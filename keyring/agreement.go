package keyring

import (
	"crypto/ecdh"
	"errors"
)

// AgreementKey is an X25519 private key held in locked memory. It is safe for
// concurrent use. It prints as the fingerprint of its public key.
type AgreementKey struct {
	redactor
	memory    lockedBuffer
	publicKey [32]byte
}

// NewAgreementKey generates a random key. The error is ErrLockedMemory.
func NewAgreementKey() (*AgreementKey, error) { return newAgreementKey(fillRandom) }

func newAgreementKey(fill func(raw []byte) error) (*AgreementKey, error) {
	memory, err := newLocked(seedSize)
	if err != nil {
		return nil, err
	}
	k := &AgreementKey{memory: memory}
	err = memory.fill(func(raw []byte) (err error) {
		if err := fill(raw); err != nil {
			return err
		}
		withErasure(func() {
			var private *ecdh.PrivateKey
			if private, err = ecdh.X25519().NewPrivateKey(raw); err == nil {
				k.publicKey = [32]byte(private.PublicKey().Bytes())
			}
		})
		k.text = fingerprint("secgossip/1 agreement key", k.publicKey[:])
		return err
	})
	if err != nil {
		return nil, err
	}
	return k, nil
}

// Public returns the public key.
func (k *AgreementKey) Public() [32]byte { return k.publicKey }

// Agree returns the 32-byte X25519 shared secret with peer. The caller must wipe it. Agree returns ErrDestroyed for a
// destroyed key. It also rejects a peer key of low order, because anyone could compute the result.
func (k *AgreementKey) Agree(peer [32]byte) ([]byte, error) {
	shared := make([]byte, 32)
	err := k.memory.useLockedBytes(func(raw []byte) (err error) {
		withErasure(func() { err = agree(shared, raw, peer) })
		return err
	})
	if err != nil {
		return nil, err
	}
	return shared, nil
}

func agree(shared, raw []byte, peer [32]byte) error {
	private, err := ecdh.X25519().NewPrivateKey(raw)
	if err != nil {
		return err
	}
	public, err := ecdh.X25519().NewPublicKey(peer[:])
	if err != nil {
		return err
	}
	agreed, err := private.ECDH(public)
	if err != nil {
		return errors.New("agreement: the peer's key is of low order")
	}
	copy(shared, agreed)
	wipeBytes(agreed)
	return nil
}

// Fingerprint returns 8 hexadecimal digits of a hash of the public key, for display.
func (k *AgreementKey) Fingerprint() string { return k.String() }

// Destroy wipes the key. It is safe to call twice or on nil.
func (k *AgreementKey) Destroy() {
	if k != nil {
		k.memory.wipeAndFree()
	}
}

// pem returns the key as PKCS #8 in PEM, in locked memory.
func (k *AgreementKey) pem() (lockedBuffer, error) { return encodePEM(k.memory, agreementPrefix) }

// parseAgreementKey parses the output of AgreementKey.pem.
func parseAgreementKey(text []byte) (*AgreementKey, error) {
	return newAgreementKey(func(raw []byte) error { return decodePEM(raw, text, agreementPrefix) })
}

// StoreAgreementKey encrypts k with l and writes it to path, which must not exist. The plaintext is PKCS #8
// in PEM. The errors are those of Locker.WriteFile.
func StoreAgreementKey(path string, l *Locker, k *AgreementKey) error {
	return storePEM(path, l, k.pem)
}

// LoadAgreementKey reads a file that StoreAgreementKey wrote. The errors are those of CheckSecretFile and
// Locker.Open, and ErrForeign if the file does not hold an X25519 key.
func LoadAgreementKey(path string, l *Locker) (*AgreementKey, error) {
	return loadPEM(path, l, parseAgreementKey)
}
