package wire

import (
	"crypto"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/secgossip/secgossip/internal/cose"
)

// originLabel is the domain separation label for an origin signature.
const originLabel = "secgossip/1 origin mark"

// An Origin identifies one run of a node, for example the run that accepted an event from a client. Each run
// is a separate origin whose sequences begin at 1. So a restarted node never repeats a sequence, even if it
// has lost its state.
type Origin struct {
	Node  [8]byte // OriginHint of the node's signing key
	RunID uint32  // first 4 bytes of the run's boot nonce
}

// OriginHint returns the short identifier of a node's signing key, the first 8 bytes of its SHA-256. A hint
// only selects the key; a signature is still needed as proof.
func OriginHint(key [32]byte) [8]byte {
	sum := sha256.Sum256(key[:])
	return [8]byte(sum[:8])
}

// RunID returns the short identifier of a run, the first 4 bytes of its boot nonce.
func RunID(boot [BootSize]byte) uint32 { return binary.BigEndian.Uint32(boot[:]) }

// An OriginSequence is the position of an event in the sequence of its origin. The origin signs it together
// with the event. The signature does not use COSE, because only 80 bytes of a datagram are free. Protocol 5.2.
type OriginSequence struct {
	Origin
	Sequence uint32
}

// An OriginEvent is a signed event with its origin signature. It is not authentic until Verify succeeds, and
// Verify does not check the client's signature.
type OriginEvent struct {
	OriginSequence
	Event     []byte // the event as its client has signed it
	Signature [ed25519.SignatureSize]byte
}

// SignOrigin returns event with a prefix that contains position and the origin's signature.
func SignOrigin(key crypto.Signer, cluster [32]byte, position OriginSequence, event []byte) ([]byte, error) {
	if position.Sequence == 0 || len(event) == 0 || len(event) > MaxEventRaw {
		return nil, fmt.Errorf("origin signature of event %d with %d bytes: out of range",
			position.Sequence, len(event))
	}
	signature, err := cose.SignBare(key, originLabel, cluster, position.toBeSigned(event))
	if err != nil {
		return nil, fmt.Errorf("making an origin signature: %w", err)
	}
	return append(append(position.append(nil), signature...), event...), nil
}

// ParseOriginEvent reads an event with its origin signature. The field Event shares the memory of raw.
func ParseOriginEvent(raw []byte) (OriginEvent, error) {
	if len(raw) <= OriginSignatureSize {
		return OriginEvent{}, errors.New("origin event: truncated")
	}
	if len(raw) > MaxOriginEvent {
		return OriginEvent{}, fmt.Errorf("origin event: %w", ErrTooLarge)
	}
	m := OriginEvent{
		Event: raw[OriginSignatureSize:], Signature: [ed25519.SignatureSize]byte(raw[16:OriginSignatureSize]),
	}
	copy(m.Node[:], raw)
	m.RunID, m.Sequence = binary.BigEndian.Uint32(raw[8:]), binary.BigEndian.Uint32(raw[12:])
	if m.Sequence == 0 {
		return OriginEvent{}, errors.New("origin event: sequence is zero")
	}
	return m, nil
}

// Verify checks that key has made the origin signature for this event and cluster. Otherwise
// it returns cose.ErrSignature.
func (e OriginEvent) Verify(key [32]byte, cluster [32]byte) error {
	if OriginHint(key) != e.Node {
		return cose.ErrSignature
	}
	return cose.VerifyBare(key, originLabel, cluster, e.toBeSigned(e.Event), e.Signature[:])
}

func (s OriginSequence) append(b []byte) []byte {
	b = append(b, s.Node[:]...)
	b = binary.BigEndian.AppendUint32(b, s.RunID)
	return binary.BigEndian.AppendUint32(b, s.Sequence)
}

func (s OriginSequence) toBeSigned(event []byte) []byte {
	digest := sha256.Sum256(event)
	return s.append(digest[:])
}
