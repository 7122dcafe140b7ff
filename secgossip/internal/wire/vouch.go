package wire

import (
	"crypto"
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/secgossip/secgossip/internal/cose"
)

// vouchLabel is what the signature of a Vouch is for.
const vouchLabel = "secgossip/1 vouch"

// A Vouch is a probe of one member by way of another, on its way there and back: from the asker to
// the relay to the subject, who signs it, and the same way back. Protocol 5.11.
type Vouch struct {
	Step  VouchStep
	Peer  [8]byte         // OriginHint of the subject, for the asker's side, or of the asker, for the subject's
	Nonce [NonceSize]byte // the number of the probe, and randomness of the asker
	// Signature is the subject's, on the way back.
	Signature [ed25519.SignatureSize]byte
}

// VouchStep says between whom a Vouch is.
type VouchStep uint8

// The steps.
const (
	VouchAsk    VouchStep = 1 // asker to relay: does the subject answer?
	VouchPassOn VouchStep = 2 // relay to subject: the asker wants to know
	VouchSigned VouchStep = 3 // subject to relay, for the asker
	VouchProof  VouchStep = 4 // relay to asker, by the subject
)

// Sequence is the number of the probe.
func (v Vouch) Sequence() uint32 { return binary.BigEndian.Uint32(v.Nonce[:]) }

// Append appends the payload of the packet.
func (v Vouch) Append(dst []byte) []byte {
	dst = append(append(append(dst, byte(v.Step)), v.Peer[:]...), v.Nonce[:]...)
	if v.Step >= VouchSigned {
		dst = append(dst, v.Signature[:]...)
	}
	return dst
}

// ParseVouch reads the payload of a PacketVouch.
func ParseVouch(payload []byte) (v Vouch, err error) {
	const size = 1 + 8 + NonceSize
	if len(payload) < size {
		return Vouch{}, errVouch
	}
	v.Step = VouchStep(payload[0])
	copy(v.Peer[:], payload[1:])
	copy(v.Nonce[:], payload[9:])
	switch {
	case (v.Step == VouchAsk || v.Step == VouchPassOn) && len(payload) == size:
	case (v.Step == VouchSigned || v.Step == VouchProof) && len(payload) == size+ed25519.SignatureSize:
		copy(v.Signature[:], payload[size:])
	default:
		return Vouch{}, errVouch
	}
	return v, nil
}

var errVouch = errors.New("vouch: neither a question nor an answer")

// SignVouch returns the signature by which a subject proves to an asker that the subject is alive.
func SignVouch(key crypto.Signer, cluster [32]byte, asker [8]byte, nonce [NonceSize]byte) (signature [ed25519.SignatureSize]byte, err error) {
	raw, err := cose.SignBare(key, vouchLabel, cluster, append(asker[:], nonce[:]...))
	if err != nil {
		return signature, fmt.Errorf("signing that we are alive: %w", err)
	}
	return [ed25519.SignatureSize]byte(raw), nil
}

// Verify reports whether the subject with this key has signed for this asker.
func (v Vouch) Verify(subject, cluster [32]byte, asker [8]byte) bool {
	return cose.VerifyBare(subject, vouchLabel, cluster, append(asker[:], v.Nonce[:]...), v.Signature[:]) == nil
}
