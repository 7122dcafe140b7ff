package rpcauth

import (
	"crypto"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
)

// removalLabel is the domain separation label of removal signatures.
const removalLabel = "secgossip/1 removal"

// RemovalLife is how long nodes accept a removal after it was signed. An accepted removal is permanent, but
// applies only to one run of one node.
const RemovalLife = 5 * time.Minute

// Removal is a verified force-leave: a client's signed statement that a member is gone. It applies to the
// records of the named node with this key, up to Sequence. So it does not affect a later run of the node, and
// a live node refutes it with a newer record.
type Removal struct {
	Node     pki.Name
	Key      [32]byte // SHA-256 of the node's Ed25519 key
	Sequence uint64
	Prune    bool // remove the member from the list instead of marking it as left
	Issued   time.Time
	Token    *Token // token of the sender; shared, do not modify
}

type removalBody struct {
	Node     string `cbor:"1,keyasint"`
	Key      []byte `cbor:"2,keyasint"`
	Sequence uint64 `cbor:"3,keyasint"`
	Prune    bool   `cbor:"4,keyasint,omitempty"`
	IssuedAt uint64 `cbor:"5,keyasint"`
	Token    []byte `cbor:"6,keyasint"`
}

// RemovalRequest holds the content of a removal to sign. The fields are as in Removal.
type RemovalRequest struct {
	Cluster  pki.ClusterID
	Node     string
	Key      [32]byte
	Sequence uint64
	Prune    bool
}

// SignRemoval signs a removal with the client's key. It returns an error if the removal is malformed.
func SignRemoval(key crypto.Signer, rawToken []byte, req RemovalRequest, now time.Time) ([]byte, error) {
	if err := checkTokenBoundToKey(key, rawToken); err != nil {
		return nil, err
	}
	body := removalBody{
		Node: req.Node, Key: req.Key[:], Sequence: req.Sequence,
		Prune: req.Prune, IssuedAt: uint64(now.UnixMilli()), Token: rawToken,
	}
	if err := body.checkRemoval(); err != nil {
		return nil, err
	}
	return cose.SignBody(key, cose.Context(removalLabel, req.Cluster), body)
}

// VerifyRemoval returns the removal in raw if a client of this cluster with the grant NodeLeave signed it
// within RemovalLife. The caller must check whether the removal applies to the current record of the node.
// The errors are those of VerifyEvent.
func (v *Verifier) VerifyRemoval(raw []byte, now time.Time) (*Removal, error) {
	m, body, err := parseRemoval(raw)
	if err != nil {
		return nil, err
	}
	token, err := v.verifyClientSignature(m, cose.Context(removalLabel, v.trust.Cluster()), body.Token, now)
	if err != nil {
		return nil, fmt.Errorf("removal: %w", err)
	}
	issued := fromMillis(body.IssuedAt)
	switch {
	case issued.After(now.Add(pki.Tolerance)):
		return nil, fmt.Errorf("removal of %q: issued at %s: %w", body.Node, issued.Format(time.RFC3339Nano),
			addClockHint(ErrNotYetValid, issued, now))
	case !now.Before(issued.Add(RemovalLife)):
		return nil, fmt.Errorf("removal of %q: issued at %s: %w", body.Node, issued.Format(time.RFC3339Nano),
			addClockHint(ErrExpired, issued, now))
	}
	if err := token.Require(Grant(NodeLeave)); err != nil {
		return nil, err
	}
	return &Removal{
		Node: pki.Name(body.Node), Key: [32]byte(body.Key), Sequence: body.Sequence,
		Prune: body.Prune, Issued: issued, Token: token,
	}, nil
}

// RemovalTime returns the time at which a removal was signed, by the client's clock. It does not verify the removal.
func RemovalTime(raw []byte) (time.Time, error) {
	_, body, err := parseRemoval(raw)
	if err != nil {
		return time.Time{}, err
	}
	return fromMillis(body.IssuedAt), nil
}

func parseRemoval(raw []byte) (m cose.Message, body removalBody, err error) {
	m, err = parseSigned("removal", MaxEventSize, raw, &body, body.checkRemoval)
	return m, body, err
}

// checkRemoval returns an error if the body is malformed.
func (b *removalBody) checkRemoval() error {
	if _, err := pki.ParseName(b.Node); err != nil {
		return err
	}
	if len(b.Key) != sha256.Size {
		return fmt.Errorf("key digest of %d bytes", len(b.Key))
	}
	if b.Sequence == 0 || b.IssuedAt > maxUnixMillis {
		return errors.New("the sequence number or the time is invalid")
	}
	return nil
}
