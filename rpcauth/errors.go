package rpcauth

import (
	"errors"
	"fmt"
	"strings"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/pki"
)

// Errors of the verification of tokens and signed requests. They are wrapped, so test them with errors.Is.
// Where package pki has the same error for certificates, the two values are identical.
var (
	// ErrMalformed is returned if the bytes are not a token or a signed request of this protocol version.
	ErrMalformed = errors.New("malformed")
	// ErrUnknownSigner is returned if neither the root key of the cluster nor a known issuer signed the token, or
	// if the signer's certificate is outside its validity period. Every token of another cluster causes this error.
	ErrUnknownSigner = pki.ErrUnknownSigner
	// ErrSignature is returned if the signature does not verify with the required key.
	ErrSignature = cose.ErrSignature
	// ErrExpired is returned if the validity period has ended.
	ErrExpired = pki.ErrExpired
	// ErrNotYetValid is returned if the validity period has not begun.
	ErrNotYetValid = pki.ErrNotYetValid
	// ErrPayload is returned if a payload does not match the digest and size in its event.
	ErrPayload = errors.New("another payload")
	// ErrGrant is returned if a valid token lacks a required grant. GrantError has the details.
	ErrGrant = errors.New("grant missing")
)

// GrantError is returned if a client lacks a required grant. It matches ErrGrant.
type GrantError struct {
	Subject pki.Name // client that owns the token
	Need    []Grant  // the token needs any one of these grants
	Have    []Grant  // grants in the token
}

func (e *GrantError) Error() string {
	return fmt.Sprintf("client %q needs the grant %s; its token holds %s",
		e.Subject, joinQuotedGrants(e.Need, " or "), joinQuotedGrants(e.Have, ", "))
}

// Is reports whether target is ErrGrant.
func (e *GrantError) Is(target error) bool { return target == ErrGrant }

func joinQuotedGrants(grants []Grant, separator string) string {
	var quoted []string
	for _, g := range grants {
		quoted = append(quoted, fmt.Sprintf("%q", g))
	}
	return strings.Join(quoted, separator)
}
