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

// originLabel is what a mark's signature is for.
const originLabel = "secgossip/1 origin mark"

// An Origin is one start of the node that took an event in from its client. Its
// sequences begin at 1, so that a restart, however it came about and whatever of
// the state it lost, uses none of them again.
type Origin struct {
	Node  [8]byte // OriginHint of the node's signing key
	RunID uint32  // the first 4 bytes of its boot nonce
}

// OriginHint is what stands for a node's signing key in a mark: the first 8 bytes
// of its SHA-256. It finds the key; the signature proves it.
func OriginHint(key [32]byte) [8]byte {
	sum := sha256.Sum256(key[:])
	return [8]byte(sum[:8])
}

// RunID is what stands for a boot nonce in a mark.
func RunID(boot [BootSize]byte) uint32 { return binary.BigEndian.Uint32(boot[:]) }

// A OriginSequence says that an origin took in an event, and as which of its events. It is
// not COSE: beside an event 80 bytes are free. Protocol 5.2.
type OriginSequence struct {
	Origin
	Sequence uint32
}

// A OriginEvent is an event behind its mark, as it travels. It proves nothing
// before Verify, and then nothing about the event but its origin.
type OriginEvent struct {
	OriginSequence
	Event     []byte // the signed event
	Signature [ed25519.SignatureSize]byte
}

// SignOrigin puts a mark, signed with the origin's key, in front of an event.
func SignOrigin(key crypto.Signer, cluster [32]byte, position OriginSequence, event []byte) ([]byte, error) {
	if position.Sequence == 0 || len(event) == 0 || len(event) > MaxEventRaw {
		return nil, fmt.Errorf("mark of event %d with %d bytes: out of range", position.Sequence, len(event))
	}
	signature, err := cose.SignBare(key, originLabel, cluster, position.toBeSigned(event))
	if err != nil {
		return nil, fmt.Errorf("signing an origin mark: %w", err)
	}
	return append(append(position.append(nil), signature...), event...), nil
}

// ParseOriginEvent reads a mark and the event behind it, which shares the memory
// of raw.
func ParseOriginEvent(raw []byte) (OriginEvent, error) {
	if len(raw) <= OriginSignatureSize {
		return OriginEvent{}, errors.New("marked event: cut short")
	}
	if len(raw) > MaxOriginEvent {
		return OriginEvent{}, fmt.Errorf("marked event: %w", ErrTooLarge)
	}
	m := OriginEvent{Event: raw[OriginSignatureSize:], Signature: [ed25519.SignatureSize]byte(raw[16:OriginSignatureSize])}
	copy(m.Node[:], raw)
	m.RunID, m.Sequence = binary.BigEndian.Uint32(raw[8:]), binary.BigEndian.Uint32(raw[12:])
	if m.Sequence == 0 {
		return OriginEvent{}, errors.New("marked event: sequence zero")
	}
	return m, nil
}

// Verify checks that key signed the mark, for this event and this cluster. The
// error is cose.ErrSignature.
func (m OriginEvent) Verify(key [32]byte, cluster [32]byte) error {
	if OriginHint(key) != m.Node {
		return cose.ErrSignature
	}
	return cose.VerifyBare(key, originLabel, cluster, m.toBeSigned(m.Event), m.Signature[:])
}

func (m OriginSequence) append(b []byte) []byte {
	b = append(b, m.Node[:]...)
	b = binary.BigEndian.AppendUint32(b, m.RunID)
	return binary.BigEndian.AppendUint32(b, m.Sequence)
}

func (m OriginSequence) toBeSigned(event []byte) []byte {
	digest := sha256.Sum256(event)
	return m.append(digest[:])
}
