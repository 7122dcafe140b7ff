package pki

import (
	"errors"
	"fmt"
)

// Errors of the verification of an identity. Commands use them to suggest the next step. The wrapping error
// names the identity and the field.
var (
	// ErrExpired is returned if the validity period has ended, or the clock of this host is ahead.
	ErrExpired = errors.New("expired")
	// ErrNotYetValid is returned if the validity period has not begun. The cause is almost always a wrong
	// clock on this host or on the signer.
	ErrNotYetValid = errors.New("not yet valid")
	// ErrForeign is returned if an identity is from another root key or has the name of another cluster.
	ErrForeign = errors.New("not of this cluster")
	// ErrProfile is returned if a field differs from the form that an Authority writes.
	ErrProfile = errors.New("does not fit its profile")
	// ErrMismatch is returned if an identity is valid, but is not the expected identity.
	ErrMismatch = errors.New("identity mismatch")
	// ErrUnknownSigner is returned if the Trust does not have the issuer that signed. To fix it, pass the
	// issuer's certificate from any member to AddIssuer.
	ErrUnknownSigner = errors.New("signed by an issuer not known here")
	// ErrRevoked is returned if a keeper has revoked the identity. The holder needs a new identity.
	ErrRevoked = errors.New("revoked")
	// ErrSignerRevoked is returned if the issuing keeper was revoked, and this host had not accepted the
	// identity before. Another keeper may renew the identity.
	ErrSignerRevoked = errors.New("issued by a keeper that was revoked")
	// ErrRootReplaced is returned if the root key above an identity was replaced, and this host had not
	// accepted the identity before. A keeper may renew the identity. It wraps ErrSignerRevoked.
	ErrRootReplaced = fmt.Errorf("signed by a root that was replaced%.0w", ErrSignerRevoked)
)
