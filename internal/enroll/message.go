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
	Proof  [32]byte `cbor:"1,keyasint"` // MAC of the channel under Verifier.Keeper
	Root   []byte   `cbor:"2,keyasint"` // the root's certificate, in DER
	Millis uint64   `cbor:"3,keyasint"` // the keeper's clock: milliseconds since 1970
}

// requestLabel is what both signatures of a request are for.
const requestLabel = "secgossip/1 enrollment"

// Request is what a host wants to have signed. An issuer takes its keys and nothing else:
// name, role and grants are those of the invitation. Only if that is for several hosts, each
// asks for a name that fits it.
//
// It is signed twice: by the key of the invitation, and then as a whole by the signing key
// in it, so that nobody gets a certificate for somebody else's key.
type Request struct {
	Channel   [32]byte // the TLS connection that it is for
	Signing   [32]byte // Ed25519
	Agreement [32]byte // X25519; a client has no use for it. Zero: the host wants a client alone
	Name      pki.Name // that the host wants, if the invitation is for several

	inner, outer cose.Message
	raw          []byte
}

// Raw returns the request as it was sent.
func (r *Request) Raw() []byte { return r.raw }

type requestBody struct {
	Channel   [32]byte `cbor:"1,keyasint"`
	Signing   [32]byte `cbor:"2,keyasint"`
	Agreement [32]byte `cbor:"3,keyasint"`
	Name      pki.Name `cbor:"4,keyasint,omitempty"`
}

// KeyRequest are the keys that a host wants a certificate for.
type KeyRequest struct {
	Signing   crypto.Signer // an Ed25519 key
	Agreement [32]byte      // the public X25519 key; zero: a client alone is wanted
	Name      pki.Name      // empty: the invitation has one
}

// Sign writes a request for one connection.
func (k Keys) Sign(w KeyRequest, channel, cluster [32]byte) ([]byte, error) {
	public, ok := w.Signing.Public().(ed25519.PublicKey)
	if !ok {
		return nil, fmt.Errorf("a host has an Ed25519 key, not %T", w.Signing.Public())
	}
	context := cose.Context(requestLabel, cluster)
	inner, err := cose.SignBody(k.host, context, requestBody{channel, [32]byte(public), w.Agreement, w.Name})
	if err != nil {
		return nil, err
	}
	return cose.Sign(w.Signing, context, inner)
}

// ParseRequest reads a request. Nothing in it may be believed before Verify.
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
	return &Request{body.Channel, body.Signing, body.Agreement, body.Name, inner, outer, raw}, nil
}

// Verify reports whether the request was made with the invitation, by the holder of the
// signing key.
func (r *Request) Verify(v Verifier, cluster [32]byte) error {
	context := cose.Context(requestLabel, cluster)
	if err := r.inner.Verify(v.HostKey, context); err != nil {
		return fmt.Errorf("request: not made with this invitation: %w", err)
	}
	if err := r.outer.Verify(r.Signing[:], context); err != nil {
		return fmt.Errorf("request: not made by the holder of the key: %w", err)
	}
	return nil
}

// Refusal says why a host gets nothing. Only who has proven an invitation hears one.
type Refusal uint8

// The refusals.
const (
	Granted      Refusal = iota
	Used                 // another host has used the invitation
	Ended                // its time is over, or the client was revoked that made it
	Taken                // its name is in use, or banned
	NotNow               // the keeper cannot sign; Detail says why
	Unfit                // the invitation is for several hosts, and not for one of this name
	Full                 // it has served as many hosts as it is for
	refusalCount         // how many there are
)

// Answer is what the keeper answers to a request.
type Answer struct {
	Refusal Refusal `cbor:"1,keyasint,omitempty"`
	Detail  string  `cbor:"2,keyasint,omitempty"` // of a refusal, for people

	Chain      [][]byte `cbor:"3,keyasint,omitempty"` // DER: the certificate, and then its issuer's
	Credential []byte   `cbor:"4,keyasint,omitempty"` // of a node
	Token      []byte   `cbor:"5,keyasint,omitempty"` // of a client

	// What a node needs beside that. The issuer leaves it to the agent.
	KnockSecret []byte   `cbor:"6,keyasint,omitempty"` // the knock secret, masked
	Join        []string `cbor:"7,keyasint,omitempty"` // addresses to join by
	Profile     string   `cbor:"8,keyasint,omitempty"`
}

// Limits of an answer.
const (
	MaxDetail       = 256
	MaxJoin         = 8
	maxAddress      = 64 // of the text of one
	maxProfile      = 16
	maxChain        = 2
	maxSignedSize   = 2048 // bytes of a certificate, credential or token
	maxMessage      = 8192
	knockSecretSize = 32
)

// Detail returns as much of the text of an error as an answer holds.
func Detail(err error) string {
	text := strings.ToValidUTF8(err.Error(), "?")
	if len(text) > MaxDetail {
		text = strings.ToValidUTF8(text[:MaxDetail], "") // without half a character at the end
	}
	return text
}

func (a *Answer) check() error {
	ok := a.Refusal < refusalCount && len(a.Detail) <= MaxDetail && utf8.ValidString(a.Detail) &&
		len(a.Chain) <= maxChain && len(a.Credential) <= maxSignedSize && len(a.Token) <= maxSignedSize &&
		len(a.Join) <= MaxJoin && len(a.Profile) <= maxProfile && (len(a.KnockSecret) == 0 || len(a.KnockSecret) == knockSecretSize)
	for _, raw := range a.Chain {
		ok = ok && len(raw) <= maxSignedSize
	}
	for _, at := range a.Join {
		ok = ok && len(at) <= maxAddress
	}
	if !ok {
		return errors.New("answer: outside its limits")
	}
	return nil
}

// Append appends the encoded answer.
func (a *Answer) Append(to []byte) ([]byte, error) {
	if err := a.check(); err != nil {
		return nil, err
	}
	raw, err := cose.Marshal(a)
	return append(to, raw...), err
}

// ParseAnswer reads what Append writes.
func ParseAnswer(raw []byte) (*Answer, error) {
	var a Answer
	if err := cose.Unmarshal(raw, &a); err != nil {
		return nil, fmt.Errorf("answer: %w", err)
	}
	return &a, a.check()
}

// year9999 is the last time that everything prints, in milliseconds since 1970.
const year9999 = 253402300799000

func parseWelcome(raw []byte) (welcome, error) {
	var w welcome
	if err := cose.Unmarshal(raw, &w); err != nil {
		return welcome{}, fmt.Errorf("welcome: %w", err)
	}
	if len(w.Root) > maxSignedSize || w.Millis > year9999 {
		return welcome{}, errors.New("welcome: outside its limits")
	}
	return w, nil
}

// writeMessage sends one message: its length in 2 bytes, and then the message.
func writeMessage(to io.Writer, message []byte) error {
	if len(message) > maxMessage {
		return fmt.Errorf("a message of %d bytes: %d is the most", len(message), maxMessage)
	}
	_, err := to.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(message))), message...))
	return err
}

// readMessage receives one message.
func readMessage(from io.Reader) ([]byte, error) {
	var size [2]byte
	if _, err := io.ReadFull(from, size[:]); err != nil {
		return nil, err
	}
	length := binary.BigEndian.Uint16(size[:])
	if length > maxMessage {
		return nil, fmt.Errorf("a message of %d bytes: %d is the most", length, maxMessage)
	}
	message := make([]byte, length)
	if _, err := io.ReadFull(from, message); err != nil {
		return nil, fmt.Errorf("reading a message: %w", err)
	}
	return message, nil
}
