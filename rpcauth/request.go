package rpcauth

import (
	"crypto"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
)

// maxUnixMillis is the end of the year 9999 in milliseconds since 1970.
const maxUnixMillis = maxUnixSeconds * 1000

// MaxLamportAhead limits how far the Lamport time of a request may exceed its issue time in milliseconds. It
// equals the allowed clock skew. Without a limit, one client could sign the largest number and leave no later
// time for other clients.
const MaxLamportAhead = uint64(pki.Tolerance / time.Millisecond)

// LamportTime returns the Lamport time for a request that is signed at now. seen is the Lamport clock of the
// node that receives the request. The result is the larger of seen and now in milliseconds, but at most
// MaxLamportAhead above now, so that all nodes accept it.
func LamportTime(now time.Time, seen uint64) uint64 {
	own := uint64(now.UnixMilli())
	return max(own, min(seen, own+MaxLamportAhead))
}

// requestKind holds the limits and checks for one kind of signed request: events, queries or value changes. Each
// kind has its own signature label, so that one kind is never accepted as another.
type requestKind struct {
	noun            string // prefix of error messages, such as "event"
	nounWithArticle string // for error messages, such as "an event"
	label           string // domain separation label of the signature
	maxSize         int
	maxPayload      int
	maxNodes        int
	maxLife         time.Duration
	checkName       func(string) error
	checkGrant      func(token *Token, name string) error // returns a *GrantError if the grant is missing
}

// requestBody holds the encoded fields that events, queries and value changes have in common.
type requestBody struct {
	ID        []byte   `cbor:"1,keyasint"`
	Name      string   `cbor:"2,keyasint"`
	Payload   []byte   `cbor:"3,keyasint,omitempty"`
	Nodes     []string `cbor:"4,keyasint,omitempty"`
	LTime     uint64   `cbor:"5,keyasint,omitempty"`
	IssuedAt  uint64   `cbor:"6,keyasint"`
	ExpiresAt uint64   `cbor:"7,keyasint"`
	Token     []byte   `cbor:"9,keyasint"`
}

// signedBody is the payload of a signed request: an eventBody, a queryBody or a valueBody.
type signedBody interface {
	commonFields() *requestBody
	// checkSpecific validates the fields that are not in requestBody.
	checkSpecific() error
}

func (b *requestBody) commonFields() *requestBody { return b }

// newRequest returns a requestBody with a random id, and with the node names in canonical order.
func newRequest(rawToken []byte, nodes []string, now, expires time.Time) requestBody {
	return requestBody{
		ID:        randomID(),
		Nodes:     slices.Compact(slices.Sorted(slices.Values(nodes))),
		IssuedAt:  uint64(now.UnixMilli()),
		ExpiresAt: uint64(expires.UnixMilli()),
		Token:     rawToken,
	}
}

// signRequest signs a body with the client's key. It refuses a malformed body. The nodes check the grants and
// the token.
func (k *requestKind) signRequest(key crypto.Signer, cluster pki.ClusterID, body signedBody) ([]byte, error) {
	if err := checkTokenBoundToKey(key, body.commonFields().Token); err != nil {
		return nil, err
	}
	if err := k.checkRequestBody(body); err != nil {
		return nil, err
	}
	raw, err := cose.SignBody(key, cose.Context(k.label, cluster), body)
	if err != nil {
		return nil, err
	}
	if len(raw) > k.maxSize {
		return nil, fmt.Errorf("%s of %d bytes with token and signature: the limit is %d; name fewer hosts, "+
			"shorten the payload, or use a token with fewer grants", k.noun, len(raw), k.maxSize)
	}
	return raw, nil
}

// verifySigned parses raw into body, verifies the signatures, the validity period and the grant, and returns
// the token of the sender.
func (v *Verifier) verifySigned(k *requestKind, context, raw []byte, body signedBody, now time.Time) (*Token, error) {
	m, err := k.parseRequest(raw, body)
	if err != nil {
		return nil, err
	}
	common := body.commonFields()
	token, err := v.verifyClientSignature(m, context, common.Token, now)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", k.noun, err)
	}
	if err := k.checkTimes(common, now); err != nil {
		return nil, err
	}
	if err := k.checkGrant(token, common.Name); err != nil {
		return nil, err
	}
	return token, nil
}

// parseRequest parses and validates a request. It does not verify the signature.
func (k *requestKind) parseRequest(raw []byte, body signedBody) (cose.Message, error) {
	return parseSigned(k.noun, k.maxSize, raw, body, func() error { return k.checkRequestBody(body) })
}

// parseSigned parses a signed object of at most limit bytes into body, and then calls check to validate body. It does
// not verify the signature. Errors begin with noun and wrap ErrMalformed.
func parseSigned(noun string, limit int, raw []byte, body any, check func() error) (cose.Message, error) {
	if len(raw) > limit {
		return cose.Message{}, fmt.Errorf("%s of %d bytes: %w", noun, len(raw), ErrMalformed)
	}
	m, err := cose.ParseBody(raw, body)
	if err == nil {
		err = check()
	}
	if err != nil {
		return cose.Message{}, fmt.Errorf("%s: %w: %w", noun, ErrMalformed, err)
	}
	return m, nil
}

// checkRequestBody returns an error if the body is malformed or exceeds a limit.
func (k *requestKind) checkRequestBody(body signedBody) error {
	b := body.commonFields()
	if len(b.ID) != 16 {
		return fmt.Errorf("id of %d bytes", len(b.ID))
	}
	if err := k.checkName(b.Name); err != nil {
		return err
	}
	if len(b.Payload) > k.maxPayload {
		return fmt.Errorf("payload of %d bytes: the limit is %d", len(b.Payload), k.maxPayload)
	}
	if len(b.Nodes) > k.maxNodes {
		return fmt.Errorf("%d host names: the limit is %d", len(b.Nodes), k.maxNodes)
	}
	for i, node := range b.Nodes {
		if _, err := pki.ParseName(node); err != nil {
			return fmt.Errorf("host %.64q: %w", node, err)
		}
		if i > 0 && b.Nodes[i-1] >= node {
			return errors.New("host names out of order")
		}
	}
	if b.ExpiresAt > maxUnixMillis || b.IssuedAt >= b.ExpiresAt {
		return fmt.Errorf("%s must expire after it was issued", k.nounWithArticle)
	}
	if limit := b.IssuedAt + MaxLamportAhead; b.LTime < 1 || b.LTime > limit {
		return fmt.Errorf("lamport time %d: 1 to %d, which is %v after it was issued", b.LTime, limit, pki.Tolerance)
	}
	if life := b.ExpiresAt - b.IssuedAt; life > uint64(k.maxLife.Milliseconds()) {
		return fmt.Errorf("%s that lives for %v: the limit is %v",
			k.nounWithArticle, time.Duration(life)*time.Millisecond, k.maxLife)
	}
	return body.checkSpecific()
}

// checkTimes returns an error unless the request is valid at now. It tolerates a client clock that is ahead.
// A slow client clock shortens the lifetime, because running an event late is worse than not running it.
func (k *requestKind) checkTimes(b *requestBody, now time.Time) error {
	issued := fromMillis(b.IssuedAt)
	if issued.After(now.Add(pki.Tolerance)) {
		return fmt.Errorf("%s %q: issued at %s: %w", k.noun, b.Name, issued.Format(time.RFC3339Nano),
			addClockHint(ErrNotYetValid, issued, now))
	}
	if expires := fromMillis(b.ExpiresAt); !now.Before(expires) {
		return fmt.Errorf("%s %q: ended at %s: %w", k.noun, b.Name, expires.Format(time.RFC3339Nano),
			addClockHint(ErrExpired, issued, now))
	}
	return nil
}

// addClockHint adds the likely cause to the error for a request that is not valid now. Clients send a request
// as soon as they have signed it, so one of the clocks is usually wrong.
func addClockHint(err error, issued, now time.Time) error {
	direction := "behind"
	if issued.After(now) {
		direction = "ahead of"
	}
	return fmt.Errorf("%w; if it was just signed, the clock of the client is %v %s the clock of the agent: "+
		"run `timedatectl set-ntp true` on both hosts", err, now.Sub(issued).Abs().Round(time.Second), direction)
}

func fromMillis(ms uint64) time.Time { return time.UnixMilli(int64(ms)).UTC() }
