package keyring

import (
	"bytes"
	"crypto/cipher"
	"errors"
	"fmt"
	"io"
	"slices"

	"filippo.io/age"
	"golang.org/x/crypto/chacha20poly1305"
)

// An age file consists of a header with the wrapped file key, a 16-byte nonce, and the payload in chunks of 64 KiB. The
// age library handles the header. This file handles the payload, because age's reader and writer keep plaintext in
// buffers that cannot be wiped. A retired secret would otherwise stay in the memory of the agent.
//
// A payload of one chunk needs little code (https://c2sp.org/age, "Payload"):
//
//	key     = HKDF-SHA256(input: file key, salt: nonce, info: "payload")
//	payload = ChaCha20-Poly1305(key, nonce: 11 zero bytes, 1, plaintext)
//
// So these functions reject files with more than one chunk.
const (
	maxPlaintext    = 64 << 10
	headerNonceSize = 16
	payloadLabel    = "payload"
	ageIntro        = "age-encryption.org/v1\n"
	ageAnyVersion   = "age-encryption.org/"
)

// payloadNonce is the nonce of a chunk that is both the first and the last chunk.
var payloadNonce = [chacha20poly1305.NonceSize]byte{chacha20poly1305.NonceSize - 1: 1}

// keyCapture is an age recipient that forwards to another recipient and records the file key.
type keyCapture struct {
	recipient age.Recipient
	fileKey   []byte
}

func (c *keyCapture) Wrap(fileKey []byte) ([]*age.Stanza, error) {
	stanzas, _, err := c.WrapWithLabels(fileKey)
	return stanzas, err
}

func (c *keyCapture) WrapWithLabels(fileKey []byte) ([]*age.Stanza, []string, error) {
	c.fileKey = fileKey // not a copy, so that wiping it also wipes age's key
	if labelled, ok := c.recipient.(age.RecipientWithLabels); ok {
		return labelled.WrapWithLabels(fileKey)
	}
	stanzas, err := c.recipient.Wrap(fileKey)
	return stanzas, nil, err
}

// sealAge encrypts plaintext as an age file for recipient.
func sealAge(recipient age.Recipient, plaintext []byte) ([]byte, error) {
	if len(plaintext) < 1 || len(plaintext) > maxPlaintext {
		return nil, fmt.Errorf("sealing %d bytes: %w", len(plaintext), ErrSize)
	}
	t := &keyCapture{recipient: recipient}
	defer func() { wipeBytes(t.fileKey) }()
	var head bytes.Buffer
	if _, err := age.Encrypt(&head, t); err != nil { // writes the header and the nonce; the returned writer is not used
		return nil, fmt.Errorf("sealing: %w", err)
	}
	raw := head.Bytes()
	aead, err := payloadCipher(t.fileKey, raw[len(raw)-headerNonceSize:])
	if err != nil {
		return nil, err
	}
	return aead.Seal(raw, payloadNonce[:], plaintext, nil), nil
}

// openAge decrypts an age file of one chunk into locked memory. The errors are ErrForeign, ErrNewer,
// ErrWrongKey, ErrDamaged, ErrTooLarge and ErrLockedMemory. Errors of age are never returned, because they
// quote unparsed input, which may be a secret in the wrong file.
func openAge(identity age.Identity, raw []byte) (lockedBuffer, error) {
	header, err := headerOf(raw)
	if err != nil {
		return lockedBuffer{}, err
	}
	payload := raw[len(header):]
	switch {
	case len(payload) <= headerNonceSize+chacha20poly1305.Overhead:
		return lockedBuffer{}, fmt.Errorf("%w: it is truncated", ErrDamaged)
	case len(payload) > headerNonceSize+maxPlaintext+chacha20poly1305.Overhead:
		return lockedBuffer{}, fmt.Errorf("%w: more than %d bytes are sealed in it", ErrTooLarge, maxPlaintext)
	}
	fileKey, err := openHeader(header, identity)
	if err != nil {
		return lockedBuffer{}, err
	}
	defer wipeBytes(fileKey)
	aead, err := payloadCipher(fileKey, payload[:headerNonceSize])
	if err != nil {
		return lockedBuffer{}, err
	}
	payload = payload[headerNonceSize:]
	plaintext, err := newLocked(len(payload) - chacha20poly1305.Overhead)
	if err != nil {
		return lockedBuffer{}, err
	}
	if _, err := aead.Open(plaintext.buffer.Bytes()[:0], payloadNonce[:], payload, nil); err != nil {
		plaintext.wipeAndFree()
		return lockedBuffer{}, fmt.Errorf("%w: it was truncated or altered after it was sealed", ErrDamaged)
	}
	return plaintext, nil
}

// headerOf returns the header of an age file.
func headerOf(raw []byte) ([]byte, error) {
	if !bytes.HasPrefix(raw, []byte(ageIntro)) {
		return nil, notAgeError(raw)
	}
	header, err := age.ExtractHeader(bytes.NewReader(raw))
	if errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w: it is truncated", ErrDamaged)
	}
	// Age accepts only the canonical encoding, so header is a prefix of raw.
	if err != nil || !bytes.HasPrefix(raw, header) {
		return nil, fmt.Errorf("%w: its header is invalid", ErrDamaged)
	}
	return header, nil
}

// openHeader returns the file key, which the caller must wipe.
func openHeader(header []byte, identity age.Identity) ([]byte, error) {
	fileKey, err := age.DecryptHeader(header, identity)
	if noMatch, ok := errors.AsType[*age.NoIdentityMatchError](err); ok {
		return nil, fmt.Errorf("%w; it is sealed with %s", ErrWrongKey, describeKeyType(noMatch.StanzaTypes))
	}
	if err != nil {
		return nil, fmt.Errorf("%w: its header was altered", ErrDamaged)
	}
	return fileKey, nil
}

func payloadCipher(fileKey, nonce []byte) (cipher.AEAD, error) {
	key := deriveBytes(nonce, []byte(payloadLabel), chacha20poly1305.KeySize, fileKey)
	defer wipeBytes(key)
	return chacha20poly1305.New(key)
}

// notAgeError returns the error for data that does not begin with an age v1 header.
func notAgeError(raw []byte) error {
	switch {
	case len(raw) == 0:
		return fmt.Errorf("%w: it is empty", ErrDamaged)
	case bytes.HasPrefix([]byte(ageIntro), raw):
		return fmt.Errorf("%w: it is truncated", ErrDamaged)
	case bytes.HasPrefix(raw, []byte(ageAnyVersion)):
		return fmt.Errorf("%w: its age format is not version 1", ErrNewer)
	}
	return fmt.Errorf("%w: it is not a sealed file (binary age)", ErrForeign)
}

// describeKeyType describes the type of key that the stanzas of a header name, for an error message.
func describeKeyType(stanzas []string) string {
	switch {
	case slices.Contains(stanzas, "scrypt"):
		return "a passphrase"
	case slices.Contains(stanzas, "mlkem768x25519"):
		return "a machine key or another post-quantum age identity"
	case slices.Contains(stanzas, "X25519"):
		return "a classic age identity (X25519)"
	}
	return "a key of another kind"
}
