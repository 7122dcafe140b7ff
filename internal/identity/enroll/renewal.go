package enroll

import (
	"crypto"
	"errors"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
)

// renewalLabel is the domain separation label of renewal signatures.
const renewalLabel = "secgossip/1 renewal"

// Renewal is the request of a node or a client to a keeper to renew its certificate. The sender signs it with
// its own key, and the new certificate is for that same key.
type Renewal struct {
	Credential []byte    // current credential; only for a node
	Issuer     []byte    // DER certificate of the issuer; empty if the root key signed
	IssuedAt   time.Time // time of the request, in whole milliseconds

	Certificate []byte // current DER certificate; only for a client
	Token       []byte // current token; only for a client

	message cose.Message
}

type renewalBody struct {
	Credential  []byte `cbor:"1,keyasint,omitempty"`
	Issuer      []byte `cbor:"2,keyasint,omitempty"`
	IssuedAt    uint64 `cbor:"3,keyasint"`
	Certificate []byte `cbor:"4,keyasint,omitempty"`
	Token       []byte `cbor:"5,keyasint,omitempty"`
}

// Sign returns the signed renewal request.
func (r Renewal) Sign(key crypto.Signer, cluster [32]byte) ([]byte, error) {
	return cose.SignBody(key, cose.Context(renewalLabel, cluster),
		renewalBody{r.Credential, r.Issuer, uint64(r.IssuedAt.UnixMilli()), r.Certificate, r.Token})
}

// ParseRenewal parses a renewal request. Its content must not be trusted before Verify succeeds.
func ParseRenewal(raw []byte) (*Renewal, error) {
	var body renewalBody
	message, err := cose.ParseBody(raw, &body)
	if err != nil {
		return nil, fmt.Errorf("renewal: %w", err)
	}
	if body.IssuedAt > year9999 {
		return nil, errors.New("renewal: the timestamp is out of range")
	}
	if client := len(body.Token) > 0; client == (len(body.Credential) > 0) || client != (len(body.Certificate) > 0) {
		return nil, errors.New("renewal: expected either a credential, or a certificate and a token")
	}
	return &Renewal{
		body.Credential, body.Issuer, time.UnixMilli(int64(body.IssuedAt)), body.Certificate, body.Token, message,
	}, nil
}

// Verify returns an error unless key signed the request.
func (r *Renewal) Verify(key []byte, cluster [32]byte) error {
	if err := r.message.Verify(key, cose.Context(renewalLabel, cluster)); err != nil {
		return fmt.Errorf("renewal: %w", err)
	}
	return nil
}
