package homedir

import (
	"crypto/ed25519"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enroll"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// Threat C25: a member forges a token, or combines parts of genuine answers.
func TestRenewalMustContinueThePresentIdentity(t *testing.T) {
	const day = 24 * time.Hour
	f, now := homes(t), time.Now().Add(day)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	first, err := f.client.Client().Load(now)
	check(err)
	defer first.Key.Destroy()
	by, err := f.keeper.CA().LoadIssuer(Unlock{}, first.Trust)
	check(err)
	defer destroyKey(by)
	former, err := inspectToken(first.Token)
	check(err)
	life := pki.TermOf(first.Certificate.Leaf).Life

	// These functions sign at a time that is relative to the present certificate.
	chainAt := func(offset time.Duration) [][]byte {
		issued, err := by.RenewClient(first.Certificate.Leaf, now.Add(offset))
		check(err)
		return issued.Chain
	}
	tokenAt := func(offset, life time.Duration) []byte {
		token, err := rpcauth.Renew(by, former, life, now.Add(offset))
		check(err)
		return token
	}
	usual, err := withRenewedIdentity(first, chainAt(0), tokenAt(0, life), now)
	check(err)
	limited, err := withRenewedIdentity(first, chainAt(0), tokenAt(0, day), now)
	check(err)
	shortened, err := by.ReplaceClient(first.Certificate.Leaf, now)
	check(err)
	_, other, err := rpcauth.Mint(by, rpcauth.TokenRequest{
		Subject: former.Subject, Key: former.Key, Grants: former.Grants, Life: life - day/2,
	}, now)
	check(err)
	// A keeper that replaces a revoked signer gives this token its own life, and not that of the certificate.
	restricted, err := withRenewedIdentity(first, first.Certificate.Certificate, other, now)
	check(err)
	minted, err := rpcauth.InspectToken(other)
	check(err)
	sameLife, err := rpcauth.Renew(by, minted, minted.NotAfter.Sub(minted.NotBefore), now)
	check(err)
	forged := slices.Clone(tokenAt(0, life))
	forged[len(forged)-ed25519.SignatureSize]++

	for _, test := range []struct {
		name    string
		present *Client
		chain   [][]byte
		token   []byte
		want    error
	}{
		{"a renewal", usual, chainAt(time.Hour), tokenAt(time.Hour, life), nil},
		{"a keeper with a slow clock", usual, chainAt(-time.Minute), tokenAt(-time.Minute, life), nil},
		{"both parts end earlier", usual, shortened.Chain, tokenAt(0, first.Certificate.Leaf.NotAfter.Sub(now)), nil},
		{"a token keeps its shorter life", restricted, chainAt(0), sameLife, nil},
		{"a limited token keeps its end", limited, chainAt(0), tokenAt(-time.Minute, day), nil},
		{"a limited token ends earlier", limited, chainAt(0), tokenAt(-time.Hour, day), pki.ErrMismatch},
		{"a forged token", usual, chainAt(0), forged, rpcauth.ErrSignature},
		{"another token of this key", usual, shortened.Chain, other, pki.ErrMismatch},
		{"an earlier answer", usual, chainAt(-time.Hour), tokenAt(-time.Hour, life), pki.ErrMismatch},
		{"an earlier token", usual, chainAt(0), tokenAt(-time.Hour, life), pki.ErrMismatch},
		{"the present token", usual, chainAt(time.Hour), tokenAt(0, life), pki.ErrMismatch},
		{"parts of two new answers", usual, chainAt(time.Hour), tokenAt(time.Hour-time.Second, life), pki.ErrMismatch},
	} {
		answer, err := (&enroll.Answer{Chain: test.chain, Token: test.token}).Append(nil)
		check(err)
		if _, err := VerifyClientRenewal(test.present, answer, now.Add(time.Hour)); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", test.name, err, test.want)
		}
	}
}
