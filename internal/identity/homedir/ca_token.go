package homedir

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/identity/authority"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/rpcauth"
)

// NarrowTokenOptions holds the parameters of NarrowToken.
type NarrowTokenOptions struct {
	ID     string          // ID of the token to restrict, which must have been issued here
	Grants []rpcauth.Grant // grants of the new token; a subset of the old grants
	Unlock Unlock          // secret that decrypts the keys of this home

	StateDir   StateDir
	OnUnlisted TokenRecordErrorFunc
}

// NarrowToken writes a token with fewer grants to a new file at path, and returns the token. The former token stays
// valid until it is revoked.
func (ca CA) NarrowToken(
	path string, order NarrowTokenOptions, ask Passphrase, now time.Time,
) (*rpcauth.Token, error) {
	all, err := ca.IssuedTokens(order.StateDir, now)
	if err != nil {
		return nil, err
	}
	index := slices.IndexFunc(all, func(t *rpcauth.Token) bool { return t.IDText() == order.ID })
	if index < 0 {
		return nil, problem.New(fmt.Errorf("token %.64q was not issued on this host", order.ID),
			"to list this keeper's tokens, run {}", problem.Here("secgossip pki list"))
	}
	former := all[index]
	switch {
	case !rpcauth.Narrower(order.Grants, former.Grants):
		command := "secgossip pki issue client " + shell.Quote(string(former.Subject))
		for _, grant := range order.Grants {
			command += " --grant " + shell.Quote(string(grant))
		}
		return nil, problem.New(fmt.Errorf("token %s of client %q has the grants %q, which do not cover all of %q",
			order.ID, former.Subject, former.Grants, order.Grants),
			"to add grants, reissue the client with {}", problem.Here(command+" --out DIR"))
	case slices.Equal(order.Grants, former.Grants):
		return nil, errors.New("the token already has exactly these grants; nothing was changed")
	}
	trust, err := ca.home.loadTrustWithRevocations(order.StateDir, now)
	if err != nil {
		return nil, err
	}
	by, err := ca.issuingAuthority(trust, order.Unlock, false, ask)
	if err != nil {
		return nil, err
	}
	defer destroyKey(by)
	issued, err := authority.Issue(by, authority.RestrictedToken{FormerToken: former, Grants: order.Grants}, now)
	if err != nil {
		return nil, err
	}
	if err := writeSecret(path, []byte(rpcauth.TokenText(issued.Token)+"\n")); errors.Is(err, fs.ErrExist) {
		return nil, problem.New(err, "nothing was changed; specify a file that does not exist yet")
	} else if err != nil {
		return nil, err
	}
	ca.recordToken(issued.Token, order.OnUnlisted)
	return rpcauth.InspectToken(issued.Token)
}
