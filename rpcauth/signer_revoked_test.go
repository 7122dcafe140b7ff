package rpcauth

import (
	"crypto/ed25519"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Threat K16: the keeper of an issuer is revoked. A client that this host has accepted keeps working, and is
// asked to renew its token. Any other client of the keeper may only call the renewal, which a keeper then
// decides.
func TestUnknownTokenOfRevokedKeeperAllowsOnlyRenewal(t *testing.T) {
	c := newCluster(t, "prod")
	issuer, g := c.issuer(t, "k"), newGate(t, c)
	g.config.Rules["/test.Service/Renew"] = Rule{Anyone: true}
	mint := func(name string, grants ...Grant) []byte {
		_, raw, err := Mint(issuer, TokenRequest{Subject: pki.Name(name), Key: publicKeyOf(testKey(name)), Grants: grants}, start)
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	read := "/test.Service/" + string(MembersRead)
	alice, mallory := mint("alice", "members:read"), mint("mallory", "members:read")
	call := func(name, procedure string, token []byte) (code int, renew bool) {
		w := g.call(t, c.clientCert(t, name), procedure, "Bearer "+TokenText(token))
		return w.Code, w.Header().Get(RenewHeader) != ""
	}
	if code, renew := call("alice", read, alice); code != http.StatusOK || renew {
		t.Fatalf("before: %d, %t", code, renew)
	}
	c.trust.SetRevoked(func(kind pki.Kind, name pki.Name, _ ed25519.PublicKey, issued time.Time) bool {
		return kind == pki.KindNode && name == "k" && issued.Before(start.Add(time.Hour))
	})
	for _, test := range []struct {
		what, name, procedure string
		token                 []byte
		code                  int
	}{
		{"a client that was here", "alice", read, alice, http.StatusOK},
		{"and is renewed", "alice", "/test.Service/Renew", alice, http.StatusOK},
		{"another client", "mallory", read, mallory, http.StatusUnauthorized},
		{"which wants to be renewed", "mallory", "/test.Service/Renew", mallory, http.StatusOK},
		{"the first with more rights", "alice", read, mint("alice", "admin"), http.StatusUnauthorized},
	} {
		if code, renew := call(test.name, test.procedure, test.token); code != test.code || !renew {
			t.Errorf("%s: got %d, told to renew: %t; want %d and true", test.what, code, renew, test.code)
		}
	}
	for range 2 * sourceBurst { // like many clients of the keeper at one address
		if code, _ := call("mallory", "/test.Service/Renew", mallory); code != http.StatusOK {
			t.Fatalf("one of many that want to be renewed: got %d", code)
		}
	}
	if _, err := g.verifier.VerifyEvent(c.event(t, "mallory", mint("mallory", "event:*"), "deploy"), start); !errors.Is(err, pki.ErrSignerRevoked) {
		t.Errorf("an event of another client: %v", err)
	}
}

// Threat K16: an attacker who has the key of a revoked keeper can sign a changed copy of an accepted token,
// with the same id.
func TestRevokedKeeperCannotAlterAcceptedToken(t *testing.T) {
	c := newCluster(t, "prod")
	issuer, v := c.issuer(t, "k"), NewVerifier(c.trust)
	_, raw, err := Mint(issuer, TokenRequest{Subject: "alice", Key: publicKeyOf(testKey("alice")), Grants: []Grant{"members:read"}}, start)
	if err != nil {
		t.Fatal(err)
	}
	known, err := v.VerifyToken(raw, start)
	if err != nil {
		t.Fatal(err)
	}
	c.trust.SetRevoked(func(kind pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool {
		return kind == pki.KindNode && name == "k"
	})
	for what, test := range map[string]struct {
		change func(*Token)
		want   error
	}{
		"as it was":             {func(*Token) {}, nil},
		"with more grants":      {func(t *Token) { t.Grants = []Grant{"admin"} }, pki.ErrSignerRevoked},
		"for longer":            {func(t *Token) { t.NotAfter = t.NotAfter.Add(time.Hour) }, pki.ErrSignerRevoked},
		"with another begin":    {func(t *Token) { t.NotBefore = t.NotBefore.Add(time.Second) }, pki.ErrSignerRevoked},
		"for another key":       {func(t *Token) { t.Key = publicKeyOf(testKey("mallory")) }, pki.ErrSignerRevoked},
		"for another client":    {func(t *Token) { t.Subject = "mallory" }, pki.ErrSignerRevoked},
		"with an id of its own": {func(t *Token) { t.ID[0]++ }, pki.ErrSignerRevoked},
	} {
		forged := *known
		test.change(&forged)
		raw, err := signToken(issuer, &forged)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := v.VerifyToken(raw, start); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", what, err, test.want)
		}
	}
}
