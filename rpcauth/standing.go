package rpcauth

import (
	"cmp"

	"github.com/secgossip/secgossip/pki"
)

// CheckStanding returns pki.ErrRevoked or pki.ErrNotListed if the token was revoked or a trust list has ended it.
func (t *Token) CheckStanding(trust *pki.Trust) error {
	return cmp.Or(t.CheckRevoked(trust), t.checkList(trust))
}
