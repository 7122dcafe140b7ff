// Package cose signs, parses and verifies the signed objects of secgossip.
//
// Credentials, tokens, events, node records and most other objects are a COSE_Sign1 [Message] (RFC 9052,
// section 4.2). Three small objects use [SignBare] instead. A message has this fixed structure:
//
//	18([                        tag COSE_Sign1
//	    h'A2 01 27 04 50 …',    protected: {1: -8 (EdDSA), 4: key id, 16 bytes}
//	    {},                     no unprotected headers
//	    h'…',                   payload: deterministic CBOR, see Marshal
//	    h'…',                   Ed25519 signature, 64 bytes
//	])
//
// The external data of the signature are a label and the cluster id ([Context]), so a signature is valid for
// only one purpose in one cluster. [Parse] accepts only the canonical encoding, because a second encoding
// would give a revoked or replayed object a new hash.
package cose

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/fxamacker/cbor/v2"
)

// KeyIDSize is the length of a key id in bytes.
const KeyIDSize = 16

// ErrSignature is returned if a message was not signed by the expected key or not for the expected purpose.
var ErrSignature = errors.New("signature does not verify")

// KeyID identifies an Ed25519 public key by the first 16 bytes of its SHA-256. It is only used to look up the
// key, and does not authenticate a message.
type KeyID [KeyIDSize]byte

// KeyIDOf returns the id of key.
func KeyIDOf(key ed25519.PublicKey) KeyID {
	sum := sha256.Sum256(key)
	return KeyID(sum[:KeyIDSize])
}

// Message is a parsed COSE_Sign1. Its content must not be trusted before Verify succeeds.
type Message struct {
	KeyID     KeyID
	Payload   []byte
	Signature [ed25519.SignatureSize]byte
}

// protectedPrefix is the protected header up to the key id: a map of two pairs, 1: -8 and 4: bstr(16).
var protectedPrefix = []byte{0xa2, 0x01, 0x27, 0x04, 0x50}

// sign1 is the CBOR array of a COSE_Sign1, without the tag.
type sign1 struct {
	_                 struct{} `cbor:",toarray"`
	ProtectedHeader   []byte
	UnprotectedHeader struct{}
	Payload           []byte
	Signature         []byte
}

// tagSign1 is the encoding of CBOR tag 18.
const tagSign1 = 0xd2

// Sign signs payload and returns the encoded message. context is the external data from Context.
func Sign(key crypto.Signer, context, payload []byte) ([]byte, error) {
	public, ok := key.Public().(ed25519.PublicKey)
	if !ok {
		return nil, fmt.Errorf("signing needs an Ed25519 key, not %T", key.Public())
	}
	protected := protectedHeader(KeyIDOf(public))
	signature, err := key.Sign(nil, toBeSigned(protected, context, payload), crypto.Hash(0))
	if err != nil {
		return nil, fmt.Errorf("signing: %w", err)
	}
	return appendSign1(protected, payload, signature)
}

// SignBody encodes body with Marshal and signs it like Sign.
func SignBody(key crypto.Signer, context []byte, body any) ([]byte, error) {
	payload, err := Marshal(body)
	if err != nil {
		return nil, err
	}
	return Sign(key, context, payload)
}

// SignedSize returns the size of the message that SignBody makes of body. It is exact for bodies from 256 bytes to
// 64 KiB, and up to 2 bytes too high for smaller ones.
func SignedSize(body any) int {
	const envelopeSize = 94
	payload, _ := Marshal(body) // SignBody returns the same error
	return envelopeSize + len(payload)
}

// Parse parses a message without verifying it. It accepts only the encoding that Sign writes.
func Parse(raw []byte) (Message, error) {
	if len(raw) == 0 || raw[0] != tagSign1 {
		return Message{}, errors.New("not a COSE_Sign1 message")
	}
	var parts sign1
	if err := Unmarshal(raw[1:], &parts); err != nil {
		return Message{}, err
	}
	if len(parts.ProtectedHeader) != len(protectedPrefix)+KeyIDSize ||
		!bytes.HasPrefix(parts.ProtectedHeader, protectedPrefix) {
		return Message{}, errors.New("unexpected protected header")
	}
	if len(parts.Signature) != ed25519.SignatureSize {
		return Message{}, errors.New("unexpected signature length")
	}
	return Message{
		KeyID:     KeyID(parts.ProtectedHeader[len(protectedPrefix):]),
		Payload:   parts.Payload,
		Signature: [ed25519.SignatureSize]byte(parts.Signature),
	}, nil
}

// Trailer returns the bytes after the message at the start of raw. It returns nil if raw does not start with a message.
func Trailer(raw []byte) []byte {
	if len(raw) == 0 || raw[0] != tagSign1 {
		return nil
	}
	rest, err := decoder.UnmarshalFirst(raw[1:], new(sign1))
	if err != nil {
		return nil
	}
	return rest
}

// ParseBody is like Parse, and also decodes the payload with Unmarshal into body, which must be a pointer.
func ParseBody(raw []byte, body any) (Message, error) {
	m, err := Parse(raw)
	if err != nil {
		return Message{}, err
	}
	return m, Unmarshal(m.Payload, body)
}

// Verify returns ErrSignature unless key signed the message with this context.
func (m Message) Verify(key ed25519.PublicKey, context []byte) error {
	if len(key) != ed25519.PublicKeySize || KeyIDOf(key) != m.KeyID {
		return ErrSignature
	}
	if !ed25519.Verify(key, toBeSigned(protectedHeader(m.KeyID), context, m.Payload), m.Signature[:]) {
		return ErrSignature
	}
	return nil
}

// Context returns the external data of a signature, which binds it to one purpose and one cluster. label is a
// constant of the package that defines the signed object.
func Context(label string, cluster [32]byte) []byte {
	return append([]byte(label+"\x00"), cluster[:]...)
}

func protectedHeader(id KeyID) []byte {
	return append(bytes.Clone(protectedPrefix), id[:]...)
}

// toBeSigned returns the Sig_structure of RFC 9052, section 4.4.
func toBeSigned(protected, context, payload []byte) []byte {
	structure := struct {
		_           struct{} `cbor:",toarray"`
		Context     string
		Protected   []byte
		ExternalAAD []byte
		Payload     []byte
	}{Context: "Signature1", Protected: protected, ExternalAAD: context, Payload: payload}
	out, err := encoder.Marshal(structure)
	if err != nil {
		panic("internal error: encoding a Sig_structure: " + err.Error()) // byte strings always encode
	}
	return out
}

func appendSign1(protected, payload, signature []byte) ([]byte, error) {
	body, err := encoder.Marshal(sign1{ProtectedHeader: protected, Payload: payload, Signature: signature})
	if err != nil {
		return nil, err
	}
	return append([]byte{tagSign1}, body...), nil
}

// The CBOR encoder and decoder are created once and never modified.
var (
	encoder = mustEncMode()
	decoder = mustDecMode()
)

func mustEncMode() cbor.EncMode {
	options := cbor.CoreDetEncOptions()
	options.TagsMd = cbor.TagsForbidden
	mode, err := options.EncMode()
	if err != nil {
		panic("internal error: CBOR encoding options: " + err.Error())
	}
	return mode
}

// Limits for decoding CBOR. The largest list holds the members of a cluster.
const (
	maxNesting  = 8
	maxElements = 4096

	// MaxPairs is the maximum number of pairs in a map. The largest map holds the tags of a node.
	MaxPairs = 128
)

func mustDecMode() cbor.DecMode {
	mode, err := cbor.DecOptions{
		DupMapKey:         cbor.DupMapKeyEnforcedAPF,
		IndefLength:       cbor.IndefLengthForbidden,
		TagsMd:            cbor.TagsForbidden,
		MaxNestedLevels:   maxNesting,
		MaxArrayElements:  maxElements,
		MaxMapPairs:       MaxPairs,
		ExtraReturnErrors: cbor.ExtraDecErrorUnknownField,
		UTF8:              cbor.UTF8RejectInvalid,
	}.DecMode()
	if err != nil {
		panic("internal error: CBOR decoding options: " + err.Error())
	}
	return mode
}

// Marshal encodes v in core deterministic CBOR (RFC 8949, section 4.2.1). Struct fields should have integer
// keys, such as `cbor:"1,keyasint"`.
func Marshal(v any) ([]byte, error) { return encoder.Marshal(v) }

// Unmarshal decodes CBOR into v, which must be a pointer. It rejects any input that Marshal would encode
// differently: unknown or duplicate keys, overlong integers, another key order, trailing bytes, tags and
// indefinite lengths.
func Unmarshal(raw []byte, v any) error {
	if err := decoder.Unmarshal(raw, v); err != nil {
		return fmt.Errorf("decoding: %w", err)
	}
	reencoded, err := encoder.Marshal(v)
	if err != nil {
		return fmt.Errorf("decoding: %w", err)
	}
	if !bytes.Equal(raw, reencoded) {
		return errors.New("decoding: not the canonical encoding")
	}
	return nil
}
