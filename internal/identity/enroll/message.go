package enroll

import (
	"crypto"
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
)

// welcome is the first message of the keeper.
type welcome struct {
	Proof  [32]byte `cbor:"1,keyasint"` // MAC of the channel binding with Verifier.KeeperKey
	Root   []byte   `cbor:"2,keyasint"` // root certificate in DER
	Millis uint64   `cbor:"3,keyasint"` // keeper's clock in milliseconds since 1970
}

// requestLabel is the domain separation label of both signatures of a request.
const requestLabel = "secgossip/1 enrollment"

// Request is the certificate request of an enrolling host. It provides only the keys; the name and the grants
// come from the invitation. Only with an invitation for several hosts does the request also choose the name.
//
// The key of the invitation signs the request, and the signing key in the request signs the result. So a host
// cannot get a certificate for a key that it does not have.
type Request struct {
	Channel    [32]byte // binding of the TLS connection for which the request is valid
	SigningKey [32]byte // Ed25519 public key
	Agreement  [32]byte // X25519 public key; zero if the host accepts only a client identity
	Name       pki.Name // requested name, if the invitation is for several hosts

	innerMessage, outerMessage cose.Message
	raw                        []byte
}

// Raw returns the request as it was sent.
func (r *Request) Raw() []byte { return r.raw }

type requestBody struct {
	Channel    [32]byte `cbor:"1,keyasint"`
	SigningKey [32]byte `cbor:"2,keyasint"`
	Agreement  [32]byte `cbor:"3,keyasint"`
	Name       pki.Name `cbor:"4,keyasint,omitempty"`
}

// KeyRequest holds the keys for which a host requests a certificate.
type KeyRequest struct {
	SigningKey crypto.Signer // Ed25519 key
	Agreement  [32]byte      // X25519 public key; zero requests only a client identity
	Name       pki.Name      // empty if the invitation fixes the name
}

// Sign returns a signed request that is valid only on the connection with this channel binding.
func (k Keys) Sign(w KeyRequest, channel, cluster [32]byte) ([]byte, error) {
	public, ok := w.SigningKey.Public().(ed25519.PublicKey)
	if !ok {
		return nil, fmt.Errorf("expected an Ed25519 key, got %T", w.SigningKey.Public())
	}
	context := cose.Context(requestLabel, cluster)
	inner, err := cose.SignBody(k.host, context, requestBody{channel, [32]byte(public), w.Agreement, w.Name})
	if err != nil {
		return nil, err
	}
	return cose.Sign(w.SigningKey, context, inner)
}

// ParseRequest parses a request. Its content must not be trusted before Verify succeeds.
func ParseRequest(raw []byte) (*Request, error) {
	outer, err := cose.Parse(raw)
	if err != nil {
		return nil, fmt.Errorf("request: %w", err)
	}
	var body requestBody
	inner, err := cose.ParseBody(outer.Payload, &body)
	if err != nil {
		return nil, fmt.Errorf("request: %w", err)
	}
	if body.Name != "" {
		if _, err := pki.ParseName(string(body.Name)); err != nil {
			return nil, fmt.Errorf("request: %w", err)
		}
	}
	return &Request{body.Channel, body.SigningKey, body.Agreement, body.Name, inner, outer, raw}, nil
}

// Verify returns an error unless both the key of the invitation and the requested signing key signed the request.
func (r *Request) Verify(v Verifier, cluster [32]byte) error {
	context := cose.Context(requestLabel, cluster)
	if err := r.innerMessage.Verify(v.HostKey, context); err != nil {
		return fmt.Errorf("the request was not signed with this invitation: %w", err)
	}
	if err := r.outerMessage.Verify(r.SigningKey[:], context); err != nil {
		return fmt.Errorf("the request was not signed by the key's owner: %w", err)
	}
	return nil
}

// Refusal is the reason why a keeper issues no identity. Only a host that has proven its invitation receives
// a refusal.
type Refusal uint8

// Values of Refusal. Granted means that the keeper has issued the identity.
const (
	Granted      Refusal = iota
	Used                 // another host has used the invitation
	Ended                // the invitation has expired, or it or its inviter was revoked
	Taken                // the name is in use or banned
	CannotSign           // the keeper cannot sign; Detail has the reason
	NameMismatch         // the name does not match the glob of a shared invitation
	Full                 // a shared invitation has reached its number of hosts
	refusalCount         // number of values
)

// Answer is the keeper's response to a request.
type Answer struct {
	Refusal Refusal `cbor:"1,keyasint,omitempty"`
	Detail  string  `cbor:"2,keyasint,omitempty"` // explanation of a refusal, for display

	Chain      [][]byte `cbor:"3,keyasint,omitempty"` // DER: the certificate, then its issuer
	Credential []byte   `cbor:"4,keyasint,omitempty"` // only for a node
	Token      []byte   `cbor:"5,keyasint,omitempty"` // only for a client

	// The remaining fields are further settings for a node. The agent fills them in, not the issuer.
	KnockSecret []byte   `cbor:"6,keyasint,omitempty"` // key of connection preambles, masked in transit
	Join        []string `cbor:"7,keyasint,omitempty"` // addresses of members to join
	Profile     string   `cbor:"8,keyasint,omitempty"`
}

// Limits of an answer.
const (
	MaxDetail        = 256
	MaxJoinAddresses = 8
	maxAddress       = 64 // bytes of one address in Join
	maxProfile       = 16
	maxChain         = 2
	maxSignedSize    = 2048 // bytes of a certificate, credential or token
	maxMessage       = 8192
	knockSecretSize  = 32
)

// Detail returns the text of err as valid UTF-8, truncated to MaxDetail bytes.
func Detail(err error) string {
	text := strings.ToValidUTF8(err.Error(), "?")
	if len(text) > MaxDetail {
		text = strings.ToValidUTF8(text[:MaxDetail], "") // drop a partial character at the end
	}
	return text
}

func (a *Answer) checkAnswer() error {
	ok := a.Refusal < refusalCount && len(a.Detail) <= MaxDetail && utf8.ValidString(a.Detail) &&
		len(a.Chain) <= maxChain && len(a.Credential) <= maxSignedSize && len(a.Token) <= maxSignedSize &&
		len(a.Join) <= MaxJoinAddresses && len(a.Profile) <= maxProfile &&
		(len(a.KnockSecret) == 0 || len(a.KnockSecret) == knockSecretSize)
	for _, raw := range a.Chain {
		ok = ok && len(raw) <= maxSignedSize
	}
	for _, addr := range a.Join {
		ok = ok && len(addr) <= maxAddress
	}
	if !ok {
		return errors.New("the keeper's answer has a field that is too long or out of range")
	}
	return nil
}

// Append appends the encoded answer.
func (a *Answer) Append(to []byte) ([]byte, error) {
	if err := a.checkAnswer(); err != nil {
		return nil, err
	}
	raw, err := cose.Marshal(a)
	return append(to, raw...), err
}

// ParseAnswer parses the output of Answer.Append.
func ParseAnswer(raw []byte) (*Answer, error) {
	var a Answer
	if err := cose.Unmarshal(raw, &a); err != nil {
		return nil, fmt.Errorf("answer: %w", err)
	}
	return &a, a.checkAnswer()
}

// year9999 is the end of the year 9999 in milliseconds since 1970. Later times cannot be formatted.
const year9999 = 253402300799000

func parseWelcome(raw []byte) (welcome, error) {
	var w welcome
	if err := cose.Unmarshal(raw, &w); err != nil {
		return welcome{}, fmt.Errorf("invalid greeting from the keeper: %w", err)
	}
	if len(w.Root) > maxSignedSize || w.Millis > year9999 {
		return welcome{}, errors.New("the keeper's greeting has a field that is too long or out of range")
	}
	return w, nil
}

// writeMessage sends a message with a 2-byte length prefix.
func writeMessage(to io.Writer, message []byte) error {
	if len(message) > maxMessage {
		return fmt.Errorf("the message is too large (%d bytes, limit %d)", len(message), maxMessage)
	}
	_, err := to.Write(appendMessage(nil, message))
	return err
}

// readMessage receives a message with a 2-byte length prefix.
func readMessage(from io.Reader) ([]byte, error) {
	var size [2]byte
	if _, err := io.ReadFull(from, size[:]); err != nil {
		return nil, err
	}
	length := binary.BigEndian.Uint16(size[:])
	if length > maxMessage {
		return nil, fmt.Errorf("the message is too large (%d bytes, limit %d)", length, maxMessage)
	}
	message := make([]byte, length)
	if _, err := io.ReadFull(from, message); err != nil {
		return nil, fmt.Errorf("reading a message: %w", err)
	}
	return message, nil
}
