package wire

import (
	"crypto"
	"errors"
	"fmt"
	"math"

	"github.com/secgossip/secgossip/internal/cose"
)

// leaveLabel is what a farewell's signature is for.
const leaveLabel = "secgossip/1 farewell"

// A LeaveMessage says that a node leaves for good. A node that leaves without one is expected back. Farewells
// travel among removals. Protocol 3.9.
type LeaveMessage struct {
	Name     string
	Sequence uint64 // of the last record of the node; a later record overrules the farewell
}

// leaveBody is the signed CBOR map.
type leaveBody struct {
	Name     string `cbor:"1,keyasint"`
	Sequence uint64 `cbor:"2,keyasint"`
}

// A SignedLeaveMessage is a farewell as it travels. It proves nothing before Verify.
type SignedLeaveMessage struct {
	LeaveMessage
	SignedMessage
}

// SignLeaveMessage signs f with the node's key, for one cluster.
func SignLeaveMessage(key crypto.Signer, cluster [32]byte, f LeaveMessage) ([]byte, error) {
	if err := f.check(); err != nil {
		return nil, fmt.Errorf("farewell: %w", err)
	}
	return cose.SignBody(key, cose.Context(leaveLabel, cluster), leaveBody(f))
}

// ParseLeaveMessage reads a signed farewell. It does not verify it, and keeps nothing of raw.
func ParseLeaveMessage(raw []byte) (SignedLeaveMessage, error) {
	var body leaveBody
	signed, err := parseSigned(raw, MaxLeaveMessage, leaveLabel, &body)
	if err == nil {
		err = LeaveMessage(body).check()
	}
	if err != nil {
		return SignedLeaveMessage{}, fmt.Errorf("farewell: %w", err)
	}
	return SignedLeaveMessage{LeaveMessage(body), signed}, nil
}

func (f LeaveMessage) check() error {
	if f.Sequence == 0 || f.Sequence > math.MaxInt64 {
		return errors.New("sequence out of range")
	}
	return checkNameLength(f.Name)
}
