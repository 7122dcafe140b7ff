package wire

import (
	"bytes"
	"cmp"
	"crypto"
	"errors"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
)

// epochLabel is the domain separation label for the signature of an epoch statement.
const epochLabel = "secgossip/1 epoch"

// Action is the operation that a keeper orders for an epoch. The actions match the key commands of Serf.
type Action uint8

// The actions, in the order in which they apply to an epoch.
const (
	ActionInstall Action = 1 // fetch the secret and accept packets of the epoch
	ActionUse     Action = 2 // seal packets with the epoch
	ActionRemove  Action = 3 // delete the secret
)

func (a Action) String() string {
	switch a {
	case ActionInstall:
		return "install"
	case ActionUse:
		return "use"
	case ActionRemove:
		return "remove"
	}
	return fmt.Sprintf("action %d", uint8(a))
}

// A Statement is a keeper's order about an epoch, a numbered generation of the gossip key. Every statement
// contains the number, predecessor and commitment of its epoch. So it is unambiguous even if two keepers have
// chosen the same number. Protocol 3.6.
type Statement struct {
	Action         Action
	Number         uint64   // the first epoch of a cluster is 1
	PreviousDigest [32]byte // digest of the previous epoch's install statement; zero for epoch 1
	Commitment     [32]byte // identifies the secret; see package keyring
	Keeper         string   // name of the signing node
	IssuedAt       time.Time
	Reason         string // 1 to MaxReason bytes: "init", "operator", ...

	// RevocationsDigest covers all revocations that the keeper knew, and is zero if there were none.
	// NamedRevocations lists the newest revocations. Only an install statement has these fields.
	RevocationsDigest [RevocationsDigestSize]byte
	NamedRevocations  []NamedRevocation
}

// statementBody is the signed CBOR map.
type statementBody struct {
	Action           uint8    `cbor:"1,keyasint"`
	Number           uint64   `cbor:"2,keyasint"`
	PreviousDigest   [32]byte `cbor:"3,keyasint"`
	Commitment       [32]byte `cbor:"4,keyasint"`
	Keeper           string   `cbor:"5,keyasint"`
	IssuedAt         uint64   `cbor:"6,keyasint"` // Unix seconds
	Reason           string   `cbor:"7,keyasint"`
	RevokedDigest    []byte   `cbor:"8,keyasint,omitempty"`
	NamedRevocations [][]byte `cbor:"9,keyasint,omitempty"`
}

// A SignedStatement is a parsed statement with its signature. It is not authentic until Verify succeeds with
// the key of a keeper.
type SignedStatement struct {
	Statement
	SignedMessage
}

// SignStatement signs s with the keeper's node key, for one cluster. IssuedAt is truncated to seconds.
func SignStatement(key crypto.Signer, cluster [32]byte, s Statement) ([]byte, error) {
	if err := s.checkStatement(); err != nil {
		return nil, fmt.Errorf("epoch statement: %w", err)
	}
	return cose.SignBody(key, cose.Context(epochLabel, cluster), s.body())
}

// ParseStatement reads a signed statement without verifying it. The result shares no memory with raw.
func ParseStatement(raw []byte) (SignedStatement, error) {
	var body statementBody
	signed, err := parseSigned(raw, MaxEpochStatement, epochLabel, &body)
	if err != nil {
		return SignedStatement{}, fmt.Errorf("epoch statement: %w", err)
	}
	s := Statement{
		Action:         Action(body.Action),
		Number:         body.Number,
		PreviousDigest: body.PreviousDigest,
		Commitment:     body.Commitment,
		Keeper:         body.Keeper,
		IssuedAt:       time.Unix(int64(body.IssuedAt), 0).UTC(), // check rejects a value that has overflowed
		Reason:         body.Reason,
	}
	if err := s.readRevocations(body); err != nil {
		return SignedStatement{}, fmt.Errorf("epoch statement: %w", err)
	}
	if err := s.checkStatement(); err != nil {
		return SignedStatement{}, fmt.Errorf("epoch statement: %w", err)
	}
	return SignedStatement{s, signed}, nil
}

func (s Statement) body() statementBody {
	body := statementBody{
		Action:         uint8(s.Action),
		Number:         s.Number,
		PreviousDigest: s.PreviousDigest,
		Commitment:     s.Commitment,
		Keeper:         s.Keeper,
		IssuedAt:       uint64(s.IssuedAt.Unix()),
		Reason:         s.Reason,
	}
	if s.RevocationsDigest != ([RevocationsDigestSize]byte{}) {
		body.RevokedDigest = s.RevocationsDigest[:]
	}
	for _, named := range s.NamedRevocations {
		body.NamedRevocations = append(body.NamedRevocations, named.encode())
	}
	return body
}

// readRevocations copies the revocation fields from body. A zero digest must be omitted, so an encoded zero
// digest is an error.
func (s *Statement) readRevocations(body statementBody) error {
	if len(body.RevokedDigest) > 0 {
		if len(body.RevokedDigest) != RevocationsDigestSize || bytes.Equal(body.RevokedDigest, s.RevocationsDigest[:]) {
			return errors.New("invalid digest of revocations")
		}
		s.RevocationsDigest = [RevocationsDigestSize]byte(body.RevokedDigest)
	}
	for _, raw := range body.NamedRevocations {
		named, err := parseNamedRevocation(raw)
		if err != nil {
			return err
		}
		s.NamedRevocations = append(s.NamedRevocations, named)
	}
	return nil
}

func (s Statement) checkStatement() error {
	if s.Action < ActionInstall || s.Action > ActionRemove {
		return fmt.Errorf("unknown %v", s.Action)
	}
	if s.Number == 0 {
		return errors.New("number is zero")
	}
	if first := s.Number == 1; first != (s.PreviousDigest == [32]byte{}) {
		return errors.New("every epoch except the first needs a previous epoch, and the first must have none")
	}
	if s.Commitment == ([32]byte{}) {
		return errors.New("no commitment")
	}
	if err := checkNameLength(s.Keeper); err != nil {
		return err
	}
	if issued := s.IssuedAt.Unix(); issued <= 0 || issued > maxUnixSeconds {
		return errors.New("time out of range")
	}
	return cmp.Or(checkLength("reason", len(s.Reason), MaxReason), s.checkRevocations())
}
