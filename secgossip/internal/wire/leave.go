package wire

import (
	"crypto"
	"errors"
	"fmt"
	"math"

	"github.com/secgossip/secgossip/internal/cose"
)

// leaveLabel is the domain separation label for the signature of a leave message.
const leaveLabel = "secgossip/1 farewell"

// A LeaveMessage declares that a node leaves the cluster permanently. A node that leaves without this message
// is expected to return. Leave messages travel in the same lists as removals. Protocol 3.9.
type LeaveMessage struct {
	Name     string `cbor:"1,keyasint"`
	Sequence uint64 `cbor:"2,keyasint"` // sequence of the node's last record; a later record cancels the message
}

// A SignedLeaveMessage is a parsed leave message with its signature. It is not authentic until Verify succeeds.
type SignedLeaveMessage struct {
	LeaveMessage
	SignedMessage
}

// SignLeaveMessage signs f with the node's key, for one cluster.
func SignLeaveMessage(key crypto.Signer, cluster [32]byte, f LeaveMessage) ([]byte, error) {
	if err := f.checkFields(); err != nil {
		return nil, fmt.Errorf("leave message: %w", err)
	}
	return cose.SignBody(key, cose.Context(leaveLabel, cluster), f)
}

// ParseLeaveMessage reads a signed leave message without verifying it. The result shares no memory with raw.
func ParseLeaveMessage(raw []byte) (SignedLeaveMessage, error) {
	var body LeaveMessage
	signed, err := parseSigned(raw, MaxLeaveMessage, leaveLabel, &body)
	if err == nil {
		err = body.checkFields()
	}
	if err != nil {
		return SignedLeaveMessage{}, fmt.Errorf("leave message: %w", err)
	}
	return SignedLeaveMessage{body, signed}, nil
}

func (m LeaveMessage) checkFields() error {
	if m.Sequence == 0 || m.Sequence > math.MaxInt64 {
		return errors.New("sequence out of range")
	}
	return checkNameLength(m.Name)
}
