package wire

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"

	"github.com/secgossip/secgossip/internal/cose"
)

// SignedMessage is what node records, epoch statements and revocations have in common: each
// is a COSE_Sign1, and travels as such.
type SignedMessage struct {
	Raw    []byte   // the whole message, in memory of its own
	Digest [32]byte // SHA-256 of Raw

	label   string // what its signature is for
	message cose.Message
}

// parseSigned reads a message of at most limit bytes, and its payload into body. It
// verifies nothing and keeps nothing of raw: a record lives as long as its member, and
// must not hold on to the buffer of the stream it came from.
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

// Verify checks that key signed the message, as what it is and for this cluster. The
// error is cose.ErrSignature. Whose key that is, a credential says.
func (s SignedMessage) Verify(key ed25519.PublicKey, cluster [32]byte) error {
	return s.message.Verify(key, cose.Context(s.label, cluster))
}

// checkNameLength checks that a name has a possible length. Whether it is the name of the key
// that signed takes the credential.
func checkNameLength(name string) error {
	if len(name) == 0 || len(name) > MaxName {
		return fmt.Errorf("a name of %d bytes, want 1 to %d", len(name), MaxName)
	}
	return nil
}
