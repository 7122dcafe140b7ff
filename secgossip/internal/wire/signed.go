package wire

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"

	"github.com/secgossip/secgossip/internal/cose"
)

// SignedMessage holds the COSE_Sign1 envelope of a parsed record, epoch statement, revocation or other signed message.
type SignedMessage struct {
	Raw    []byte   // copy of the encoded message
	Digest [32]byte // SHA-256 of Raw

	label   string // domain separation label of the signature
	message cose.Message
}

// parseSigned reads a message of at most limit bytes and decodes its payload into body. It does not verify
// the signature. It copies raw, so that a long-lived record does not keep a large stream buffer in memory.
func parseSigned(raw []byte, limit int, label string, body any) (SignedMessage, error) {
	if len(raw) > limit {
		return SignedMessage{}, fmt.Errorf("%d bytes, at most %d: %w", len(raw), limit, ErrTooLarge)
	}
	message, err := cose.ParseBody(raw, body)
	if err != nil {
		return SignedMessage{}, err
	}
	return SignedMessage{Raw: bytes.Clone(raw), Digest: sha256.Sum256(raw), label: label, message: message}, nil
}

// Verify checks that key has signed the message for its label and this cluster. Otherwise it returns
// cose.ErrSignature. The caller must check that key belongs to the right signer.
func (s SignedMessage) Verify(key ed25519.PublicKey, cluster [32]byte) error {
	return s.message.Verify(key, cose.Context(s.label, cluster))
}

// checkNameLength returns an error unless name has 1 to MaxName bytes.
func checkNameLength(name string) error { return checkLength("name", len(name), MaxName) }

// checkLength returns an error unless a field has 1 to limit bytes.
func checkLength(field string, length, limit int) error {
	if length == 0 || length > limit {
		return fmt.Errorf("a %s of %d bytes, want 1 to %d", field, length, limit)
	}
	return nil
}
