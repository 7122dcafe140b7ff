package rpcauth

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

func TestSignaturesOfCallerAreVerifiedOnceASecond(t *testing.T) {
	c := newCluster(t, "prod")
	g := newGate(t, c)
	cert, token := c.clientCert(t, "ops"), bearer(c.token(t, "ops", "members:read"))
	for _, test := range []struct {
		after time.Duration
		want  uint64 // token verifications so far
	}{{0, 1}, {0, 1}, {callerCacheLife - 1, 1}, {1, 2}, {-time.Second, 3}} {
		g.now = g.now.Add(test.after)
		if w := g.call(t, cert, readMembers, token); w.Code != http.StatusOK {
			t.Errorf("%v later: got %d", test.after, w.Code)
		}
		if got := g.verifier.checks.Load(); got != test.want {
			t.Errorf("%v later: %d tokens were verified, want %d", test.after, got, test.want)
		}
	}
}

// A cached caller is refused as soon as its certificate or token expires or is revoked.
func TestCachedCallerIsRefusedAfterExpiryOrRevocation(t *testing.T) {
	end := start.Add(pki.ClientLife).Add(pki.Tolerance)
	revoke := func(what pki.Name, with bool) func(*testing.T, *testCluster, *gateUnderTest) {
		return func(_ *testing.T, c *testCluster, _ *gateUnderTest) {
			c.trust.SetRevoked(func(_ pki.Kind, name pki.Name, key ed25519.PublicKey, _ time.Time) bool {
				return name == what && (key != nil) == with
			})
		}
	}
	c := newCluster(t, "prod")
	cert, raw := c.clientCert(t, "ops"), c.token(t, "ops", "admin")
	_, later, err := Mint(c.root, TokenRequest{Subject: "ops", Key: publicKeyOf(testKey("ops")), Grants: []Grant{"admin"}}, start.Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	_, short, err := Mint(c.root, TokenRequest{Subject: "ops", Key: publicKeyOf(testKey("ops")), Grants: []Grant{"admin"}, Life: time.Hour}, start)
	if err != nil {
		t.Fatal(err)
	}
	wait := func(d time.Duration) func(*testing.T, *testCluster, *gateUnderTest) {
		return func(_ *testing.T, _ *testCluster, g *gateUnderTest) { g.now = g.now.Add(d) }
	}
	for _, test := range []struct {
		name  string
		at    time.Time
		token []byte
		then  func(*testing.T, *testCluster, *gateUnderTest)
		want  int
	}{
		{"nothing ended", end.Add(-time.Second), raw, wait(time.Millisecond), http.StatusOK},
		{"the client was revoked", start, raw, revoke("ops", true), http.StatusUnauthorized},
		{"the token was revoked", start, raw, revoke(TokenName(must(InspectToken(raw)).IDText()), false), http.StatusUnauthorized},
		{"the certificate and the token expired", end, raw, wait(time.Millisecond), http.StatusUnauthorized},
		{"the certificate expired", end, later, wait(time.Millisecond), http.StatusUnauthorized},
		{"the token expired", start.Add(time.Hour + pki.Tolerance), short, wait(time.Millisecond), http.StatusUnauthorized},
		{"the certificate was revoked, and not the later token", start.Add(time.Hour), later, func(_ *testing.T, c *testCluster, _ *gateUnderTest) {
			c.trust.SetRevoked(func(_ pki.Kind, _ pki.Name, _ ed25519.PublicKey, issued time.Time) bool {
				return issued.Before(start.Add(time.Minute))
			})
		}, http.StatusUnauthorized},
	} {
		c.trust.SetRevoked(nil)
		g := newGate(t, c)
		g.now = test.at
		if w := g.call(t, cert, readMembers, bearer(test.token)); w.Code != http.StatusOK {
			t.Errorf("%s: the first call got %d", test.name, w.Code)
		}
		test.then(t, c, g)
		if w := g.call(t, cert, readMembers, bearer(test.token)); w.Code != test.want {
			t.Errorf("%s: got %d, want %d", test.name, w.Code, test.want)
		}
	}
}

// A cache entry does not help a caller that has the token, but another key.
func TestCachedTokenDoesNotAdmitAnotherCertificate(t *testing.T) {
	c := newCluster(t, "prod")
	g := newGate(t, c)
	token := bearer(c.token(t, "ops", "members:read"))
	for who, want := range map[string]int{"ops": http.StatusOK, "dev": http.StatusUnauthorized} {
		for range 2 {
			if w := g.call(t, c.clientCert(t, who), readMembers, token); w.Code != want {
				t.Errorf("%s with the token of ops: got %d, want %d", who, w.Code, want)
			}
		}
	}
}

// After a keeper is revoked, only identities in the accepted set stay valid. If that set was full, the caller
// cache must not replace it.
func TestCachedCallerWithoutAcceptedEntryEndsWithItsKeeper(t *testing.T) {
	c := newCluster(t, "prod")
	issuer, g := c.issuer(t, "k"), newGate(t, c)
	full := make([]byte, pki.MaxAccepted)
	for i := 0; i < len(full); i += pki.AcceptedSize {
		binary.BigEndian.PutUint32(full[i:], uint32(i))
		binary.BigEndian.PutUint64(full[i+pki.AcceptedSize-8:], uint64(start.Add(time.Hour).Unix()))
	}
	if err := c.trust.Accept(full, start); err != nil {
		t.Fatal(err)
	}
	_, raw, err := Mint(issuer, TokenRequest{Subject: "ops", Key: publicKeyOf(testKey("ops")), Grants: []Grant{"members:read"}}, start)
	if err != nil {
		t.Fatal(err)
	}
	cert := c.clientCert(t, "ops")
	if w := g.call(t, cert, readMembers, bearer(raw)); w.Code != http.StatusOK {
		t.Fatalf("before: got %d", w.Code)
	}
	c.trust.SetRevoked(func(kind pki.Kind, _ pki.Name, _ ed25519.PublicKey, _ time.Time) bool { return kind == pki.KindNode })
	if w := g.call(t, cert, readMembers, bearer(raw)); w.Code != http.StatusUnauthorized {
		t.Errorf("afterwards: got %d, want %d", w.Code, http.StatusUnauthorized)
	}
}

// Anyone can present the certificate of a client. Only the end of the handshake proves the private key.
func TestUnfinishedHandshakeProvesNothing(t *testing.T) {
	c := newCluster(t, "prod")
	g := newGate(t, c)
	cert, token := c.clientCert(t, "ops"), bearer(c.token(t, "ops", "admin"))
	if w := g.call(t, cert, readMembers, token); w.Code != http.StatusOK {
		t.Fatalf("the client itself: got %d", w.Code)
	}
	r := httptest.NewRequest(http.MethodPost, readMembers, untouchableBody{t})
	r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{must(x509.ParseCertificate(cert.Certificate[0]))}}
	r.Header.Set("Authorization", token)
	w := httptest.NewRecorder()
	g.handler.ServeHTTP(w, r)
	if w.Code != http.StatusUnauthorized || g.passedCalls != 1 {
		t.Errorf("who shows the same: got %d, want %d", w.Code, http.StatusUnauthorized)
	}
	if presentedKey(r) != (callerKey{}) {
		t.Error("it has the rate-limit exemption of the client")
	}
}
