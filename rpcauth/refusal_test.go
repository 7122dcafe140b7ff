package rpcauth

import (
	"crypto/ed25519"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Threat N10: a client reads why its own genuine token is invalid. A caller with another key reads nothing.
func TestOnlyTheOwnerOfATokenReadsTheReason(t *testing.T) {
	for name, test := range map[string]struct {
		age     time.Duration // of the token
		revoked func(pki.Name) bool
		reason  string
	}{
		"an expired token":  {age: 2 * time.Hour, reason: "expired"},
		"a revoked token":   {revoked: func(n pki.Name) bool { return strings.HasPrefix(string(n), "token.") }, reason: "was revoked"},
		"a revoked client":  {revoked: func(n pki.Name) bool { return n == "ops" || n == "dev" }, reason: "was revoked"},
		"an expired client": {age: pki.ClientLife + time.Hour, reason: "expired"},
	} {
		c := newCluster(t, "prod")
		owner, thief := c.clientCert(t, "ops"), c.clientCert(t, "dev")
		request := TokenRequest{Subject: "ops", Key: publicKeyOf(testKey("ops")), Grants: []Grant{"admin"}, Life: time.Hour}
		_, token, err := Mint(c.root, request, start)
		if err != nil {
			t.Fatal(err)
		}
		c.trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool {
			return test.revoked != nil && test.revoked(name)
		})
		g := newGate(t, c)
		g.now = start.Add(test.age)
		got := g.call(t, owner, readMembers, bearer(token))
		if got.Code != http.StatusUnauthorized || !strings.Contains(got.Body.String(), test.reason) {
			t.Errorf("%s: its owner got %d %s, expected a refusal with %q", name, got.Code, got.Body, test.reason)
		}
		const bare = `{"code":"unauthenticated","message":"unauthenticated"}`
		if got := g.call(t, thief, readMembers, bearer(token)); got.Body.String() != bare {
			t.Errorf("%s: another client got %s, expected %s", name, got.Body, bare)
		}
	}
}
