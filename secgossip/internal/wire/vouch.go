package wire

import (
	"crypto"
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/secgossip/secgossip/internal/cose"
)

// vouchLabel is the domain separation label for the signature of a Vouch.
const vouchLabel = "secgossip/1 vouch"

// A Vouch is one hop of a signed indirect probe. The request travels from the asker through a relay to the subject.
// The subject signs it, and the answer returns through the relay. Protocol 5.12.
type Vouch struct {
	Step  VouchStep
	Peer  [8]byte         // OriginHint of the subject between asker and relay, otherwise of the asker
	Nonce [NonceSize]byte // sequence number of the probe, then random bytes from the asker
	// Signature is the subject's signature. Only VouchSigned and VouchProof contain it.
	Signature [ed25519.SignatureSize]byte
}

// VouchStep identifies the hop of a Vouch.
type VouchStep uint8

// The hops of a Vouch, in order.
const (
	VouchAsk    VouchStep = 1 // request from the asker to the relay
	VouchPassOn VouchStep = 2 // request from the relay to the subject
	VouchSigned VouchStep = 3 // answer from the subject to the relay
	VouchProof  VouchStep = 4 // answer from the relay to the asker
)

// Sequence returns memberlist's sequence number of the probe.
func (v Vouch) Sequence() uint32 { return binary.BigEndian.Uint32(v.Nonce[:]) }

// Append appends the payload of a PacketVouch to dst.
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

var errVouch = errors.New("vouch: invalid step or length")

// SignVouch returns the signature by which a subject proves to an asker that the subject is alive.
func SignVouch(
	key crypto.Signer, cluster [32]byte, asker [8]byte, nonce [NonceSize]byte,
) (signature [ed25519.SignatureSize]byte, err error) {
	raw, err := cose.SignBare(key, vouchLabel, cluster, append(asker[:], nonce[:]...))
	if err != nil {
		return signature, fmt.Errorf("signing a vouch: %w", err)
	}
	return [ed25519.SignatureSize]byte(raw), nil
}

// Verify reports whether the subject's key has signed the nonce for this asker.
func (v Vouch) Verify(subject, cluster [32]byte, asker [8]byte) bool {
	return cose.VerifyBare(subject, vouchLabel, cluster, append(asker[:], v.Nonce[:]...), v.Signature[:]) == nil
}
