package issuer

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/identity/authority"
	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// A valid client may enroll again to get further grants. Its latest token then decides on its other rights. The list
// of enrollments cannot decide, because an entry combines all former tokens, and omits whether the client is renewed.

// ListLatestTokens returns an entry for the latest token of each client that this host has issued or renewed. The
// entry of a revoked token has no grants.
func (i *Issuer) ListLatestTokens() (enrollments.List, error) {
	tokens, err := i.readLatestTokens()
	var all enrollments.List
	for _, token := range tokens {
		entry := enrollments.FromToken(token)
		if token.CheckRevoked(i.authority.Trust()) != nil {
			entry.Grants = nil
		}
		all = append(all, entry)
	}
	return all.Merge(), err
}

// clientID identifies a client across all its tokens.
type clientID struct {
	name pki.Name
	key  enrollments.Key
}

// readLatestTokens includes expired tokens, because another keeper may have renewed them.
func (i *Issuer) readLatestTokens() (map[clientID]*rpcauth.Token, error) {
	byAgent, err := i.issuedTokens.List(time.Time{})
	byCommands, commandsErr := i.TokensByCommands(time.Time{})
	latest := make(map[clientID]*rpcauth.Token)
	for _, token := range slices.Concat(byAgent, byCommands) {
		id := clientID{token.Subject, enrollments.Key(token.Key)}
		if former := latest[id]; former == nil || isLaterToken(token, former) {
			latest[id] = token
		}
	}
	return latest, errors.Join(err, commandsErr)
}

// isLaterToken reports whether token was issued or renewed after other.
func isLaterToken(token, other *rpcauth.Token) bool {
	switch {
	case token.ID == other.ID:
		return token.NotAfter.After(other.NotAfter)
	case token.NotBefore.Equal(other.NotBefore): // an invitation waits for the next second, but `pki narrow` does not
		return rpcauth.Narrower(token.Grants, other.Grants)
	}
	return token.NotBefore.After(other.NotBefore)
}

// findLatestToken returns the latest token of the valid client that has this name, or nil if this host lacks it.
func (i *Issuer) findLatestToken(name pki.Name, now time.Time) (*rpcauth.Token, error) {
	holder := i.enrollmentBook.All().Holder(name, i.authority.Trust(), now)
	if holder == nil {
		return nil, nil
	}
	tokens, err := i.readLatestTokens()
	return tokens[clientID{name, holder.Key}], err
}

// findValidToken returns the name of the latest token of a client. It returns "" for a node, and if the token is
// missing or revoked.
func (i *Issuer) findValidToken(kind pki.Kind, name pki.Name, now time.Time) (pki.Name, error) {
	if kind != pki.KindClient {
		return "", nil
	}
	token, err := i.findLatestToken(name, now)
	if err != nil || token == nil || token.CheckRevoked(i.authority.Trust()) != nil {
		return "", err
	}
	return rpcauth.TokenName(token.IDText()), nil
}

// findEndedToken returns a closure if the invitation adds grants to a token that was since revoked or replaced. The
// invitation repeats the grants of that token, and would restore them.
func (i *Issuer) findEndedToken(open invitation, now time.Time) Closure {
	if open.ExtendedToken == "" {
		return Closure{}
	}
	if token, _ := i.findValidToken(open.Kind, open.Name, now); token == open.ExtendedToken { // "" after an error
		return Closure{}
	}
	return Closure{open.ExtendedToken, fmt.Sprintf("the token of %s that it extends was revoked or replaced", open.Name)}
}

// keepLifetime gives the request of a valid client the lifetime of its latest token. It does not change the request of
// a new client.
func (i *Issuer) keepLifetime(request *rpcauth.TokenRequest, now time.Time) error {
	former, err := i.findLatestToken(request.Subject, now)
	if err != nil || former == nil {
		return err
	}
	request.Life, request.Final = authority.LifeOfReplacement(former, now), former.IsFinal()
	if request.Final && request.Life < pki.MinLife {
		return fmt.Errorf("client %q ends within %s, so its invitation needs --life", former.Subject, pki.MinLife)
	}
	return nil
}
