package home

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/tokenlist"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// issuedTokens are the tokens that commands have issued in this home. Tokens that its agent has issued are
// in the folder of the runner, because the home may be read-only for the agent.
func (h Home) issuedTokens() tokenlist.Folder { return tokenlist.Folder(h.filePath(dirIssued)) }

// recordToken notes a token that was issued, for IssuedTokens.
func (h Home) recordToken(token []byte, unlisted UnlistedFunc) {
	if err := h.issuedTokens().Add(token); err != nil && unlisted != nil {
		unlisted(err)
	}
}

// IssuedTokens returns the tokens that were issued in this home, by commands or by its agent, and
// that of its own client, without those that have ended. What revoked some of them is not asked.
func (h Home) IssuedTokens(dir StateDir, now time.Time) ([]*rpcauth.Token, error) {
	byCommands, err := h.TokensByCommands(now)
	byAgent, agentErr := tokenlist.Folder(filepath.Join(dir.Runner(), dirIssued)).List(now)
	if err := errors.Join(err, agentErr); err != nil {
		return nil, err
	}
	all := append(byCommands, byAgent...)
	// One that was renewed has the id of the former one: the last to end is in use.
	slices.SortStableFunc(all, func(a, b *rpcauth.Token) int { return b.NotAfter.Compare(a.NotAfter) })
	var latest []*rpcauth.Token
	seen := make(map[[16]byte]bool)
	for _, token := range all {
		if !seen[token.ID] {
			latest = append(latest, token)
		}
		seen[token.ID] = true
	}
	slices.SortStableFunc(latest, func(a, b *rpcauth.Token) int { return strings.Compare(string(a.Subject), string(b.Subject)) })
	return latest, nil
}

// TokensByCommands returns those of IssuedTokens that commands have issued in this home, and that of its own client.
func (h Home) TokensByCommands(now time.Time) ([]*rpcauth.Token, error) {
	all, err := h.issuedTokens().List(now)
	if text, unread := h.readToken(); unread == nil {
		if own, err := inspectToken(text); err == nil && own.NotAfter.After(now) {
			all = append(all, own)
		}
	}
	return all, err
}

// ClientSince returns when this home issued a client of this name that still counts. It returns zero if there is none.
func (h Home) ClientSince(dir StateDir, name pki.Name, now time.Time) time.Time {
	trust, err := h.loadTrustWithRevocations(dir, now)
	if err != nil {
		return time.Time{}
	}
	tokens, _ := h.IssuedTokens(dir, now) // an error means that less is known
	for _, token := range tokens {
		if token.Subject == name && token.CheckRevoked(trust) == nil {
			return token.NotBefore.Add(pki.Backdate)
		}
	}
	return time.Time{}
}
