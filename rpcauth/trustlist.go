package rpcauth

import (
	"errors"

	"github.com/secgossip/secgossip/pki"
)

// ErrUnknownList is returned if a client was issued under a trust list that this host lacks.
var ErrUnknownList = errors.New("this host has not received the latest trust list yet")

// markOffset is the position of the pki.ListMark in a token id. The mark proves that the issuer had the trust list.
// The complement of the mark follows, so that a host without the trust list can distinguish a mark from random
// bytes. Protocol 3.13.
const markOffset = 4

// setMark writes a pki.ListMark, which identifies the current trust list, into the id of a new token. Without a
// list the id stays random.
func setMark(id *[16]byte, mark pki.ListMark) {
	if mark == (pki.ListMark{}) {
		return
	}
	for i, b := range mark {
		id[markOffset+i], id[markOffset+len(mark)+i] = b, ^b
	}
}

// TokenMark returns the mark of the trust list under which a token was issued. It is zero if the issuer knew no list.
func TokenMark(id [16]byte) pki.ListMark {
	mark, marked := pki.ListMark(id[markOffset:]), id
	setMark(&marked, mark)
	if marked != id {
		return pki.ListMark{}
	}
	return mark
}

// CheckTrustListMark is like CheckRevoked. It also returns ErrUnknownList if the token was issued under a
// trust list that this host lacks. A keeper must then sign nothing for the client, because hosts with that
// list would reject the signature.
func (t *Token) CheckTrustListMark(trust *pki.Trust) error {
	if err := t.CheckRevoked(trust); err != nil {
		return err
	}
	if TokenMark(t.ID) != trust.ListMark() {
		return ErrUnknownList
	}
	return nil
}

// Signer returns the id of the key that signed the token.
func (t *Token) Signer() [16]byte { return t.signer }
