package wire

import (
	"crypto"
	"errors"
	"fmt"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
)

// valueLabel is the domain separation label for the signature of a value.
const valueLabel = "secgossip/1 value"

// A Value is a named text that all hosts store. A keeper signs it after it has verified the request of a
// client. Protocol 3.14.
type Value struct {
	Name   string
	Text   []byte    // at most MaxValueText bytes; empty if the name was unset
	Number uint64    // Lamport time of the request; the highest number wins
	ID     [16]byte  // id of the request, which stays the same if another keeper signs the value
	Time   time.Time // when a keeper first accepted the request, in whole milliseconds

	Client      string
	ClientKey   [32]byte
	Token       [16]byte  // id of the client's token
	TokenBegin  time.Time // start of the token's validity, in whole seconds
	TokenSigner [16]byte  // id of the key that signed the token

	Keeper   string    // name of the node that signs
	IssuedAt time.Time // when that node signed, in whole milliseconds
}

// valueBody is the signed CBOR map of a Value.
type valueBody struct {
	Name        string   `cbor:"1,keyasint"`
	Text        []byte   `cbor:"2,keyasint,omitempty"`
	Number      uint64   `cbor:"3,keyasint"`
	ID          [16]byte `cbor:"4,keyasint"`
	Time        uint64   `cbor:"5,keyasint"` // Unix milliseconds
	Client      string   `cbor:"6,keyasint"`
	ClientKey   [32]byte `cbor:"7,keyasint"`
	Token       [16]byte `cbor:"8,keyasint"`
	TokenBegin  uint64   `cbor:"9,keyasint"` // Unix seconds
	TokenSigner [16]byte `cbor:"10,keyasint"`
	Keeper      string   `cbor:"11,keyasint"`
	IssuedAt    uint64   `cbor:"12,keyasint"` // Unix milliseconds
}

// A SignedValue is a parsed value whose signature is not verified yet.
type SignedValue struct {
	Value
	SignedMessage
}

// SignValue signs v with the node key of a keeper, for one cluster.
func SignValue(key crypto.Signer, cluster [32]byte, v Value) ([]byte, error) {
	body := v.toBody()
	if err := body.checkFields(); err != nil {
		return nil, fmt.Errorf("value: %w", err)
	}
	return cose.SignBody(key, cose.Context(valueLabel, cluster), body)
}

// ParseValue parses a signed value. It does not verify the signature, and the result shares no memory with raw.
func ParseValue(raw []byte) (SignedValue, error) {
	var body valueBody
	signed, err := parseSigned(raw, MaxValue, valueLabel, &body)
	if err == nil {
		err = body.checkFields()
	}
	if err != nil {
		return SignedValue{}, fmt.Errorf("value: %w", err)
	}
	return SignedValue{Value{
		Name: body.Name, Text: body.Text, Number: body.Number,
		ID: body.ID, Time: fromMillis(body.Time),
		Client: body.Client, ClientKey: body.ClientKey, Token: body.Token,
		TokenBegin: time.Unix(int64(body.TokenBegin), 0).UTC(), TokenSigner: body.TokenSigner,
		Keeper: body.Keeper, IssuedAt: fromMillis(body.IssuedAt),
	}, signed}, nil
}

func (v Value) toBody() valueBody {
	return valueBody{
		Name: v.Name, Text: v.Text, Number: v.Number, ID: v.ID, Time: uint64(v.Time.UnixMilli()),
		Client: v.Client, ClientKey: v.ClientKey, Token: v.Token,
		TokenBegin: uint64(v.TokenBegin.Unix()), TokenSigner: v.TokenSigner,
		Keeper: v.Keeper, IssuedAt: uint64(v.IssuedAt.UnixMilli()),
	}
}

func (b valueBody) checkFields() error {
	const maxMillis = maxUnixSeconds * 1000
	switch {
	case len(b.Name) == 0 || len(b.Name) > MaxEventName:
		return fmt.Errorf("a name of %d bytes, want 1 to %d", len(b.Name), MaxEventName)
	case len(b.Text) > MaxValueText:
		return fmt.Errorf("a text of %d bytes, want at most %d", len(b.Text), MaxValueText)
	case min(b.Number, b.Time, b.IssuedAt) == 0 ||
		max(b.Number, b.Time, b.IssuedAt) > maxMillis || b.TokenBegin > maxUnixSeconds:
		return errors.New("number or time out of range")
	}
	return errors.Join(checkNameLength(b.Client), checkNameLength(b.Keeper))
}
