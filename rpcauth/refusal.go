package rpcauth

import (
	"errors"

	"github.com/secgossip/secgossip/pki"
)

// DescribeRefusal returns the message for a caller that has proven its key and its own genuine token, which err has
// made invalid. err is an error of Principal.Recheck or Verifier.VerifyToken. An error that is not about an expiry or a
// revocation yields only "unauthenticated".
func DescribeRefusal(err error) string {
	switch {
	case errors.Is(err, pki.ErrNotListed):
		return "this client was revoked by the trust list that the root key signed after a theft; invite it again"
	case errors.Is(err, pki.ErrRevoked):
		return "this client or its token was revoked"
	case errors.Is(err, pki.ErrSignerRevoked), errors.Is(err, ErrExpired), errors.Is(err, ErrNotYetValid):
		return "the agent refused this client: " + err.Error()
	}
	return string(Unauthenticated)
}

// ownTokenError is the reason for the refusal of a caller that has proven its key and its own genuine token.
type ownTokenError struct{ error }

func (e ownTokenError) Unwrap() error { return e.error }
