package rpcauth

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// start is the time of most tests. It is the time at which the clock of synctest begins.
var start = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// testKey returns a key that is derived from name.
func testKey(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(name))
	return ed25519.NewKeyFromSeed(seed[:])
}

func publicKeyOf(key ed25519.PrivateKey) ed25519.PublicKey { return key.Public().(ed25519.PublicKey) }

// testCluster holds a root CA and the trust store of a node.
type testCluster struct {
	name  string
	root  *pki.Authority
	trust *pki.Trust
}

func newCluster(t testing.TB, name string) *testCluster {
	t.Helper()
	key := testKey("root of " + name)
	der := must(pki.NewRoot(pki.Name(name), key, start))
	trust := must(pki.ParseBundle(pki.EncodeCertificates([][]byte{der})))
	root := must(pki.NewAuthority(must(x509.ParseCertificate(der)), key, trust))
	return &testCluster{name, root, trust}
}

// issuer returns a new issuer that the root key has signed and c.trust knows.
func (c *testCluster) issuer(t testing.TB, name string) *pki.Authority {
	t.Helper()
	key := testKey("issuer " + name)
	der := must(c.root.Issuer(pki.Name(name), publicKeyOf(key), start))
	must(c.trust.AddIssuer(der, start))
	return must(pki.NewAuthority(must(x509.ParseCertificate(der)), key, c.trust))
}

// token issues a token for the client with the key testKey(name).
func (c *testCluster) token(t testing.TB, name string, grants ...Grant) []byte {
	t.Helper()
	_, raw, err := Mint(c.root, TokenRequest{Subject: pki.Name(name), Key: publicKeyOf(testKey(name)), Grants: grants}, start)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// event returns an event that the named client has signed with its token.
func (c *testCluster) event(t testing.TB, name string, token []byte, event string) []byte {
	t.Helper()
	raw, err := SignEvent(testKey(name), token, EventRequest{Cluster: c.trust.Cluster(), Name: event, Payload: []byte("xcxx")}, start)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// clientCert returns a client certificate for the key testKey(name).
func (c *testCluster) clientCert(t testing.TB, name string) *tls.Certificate {
	t.Helper()
	return certificate(name, must(c.root.Client(pki.ClientRequest{Name: pki.Name(name), SigningKey: publicKeyOf(testKey(name))}, start)))
}

func (c *testCluster) nodeCert(t testing.TB, name string) *tls.Certificate {
	t.Helper()
	return certificate(name, must(c.root.Node(pki.NodeRequest{Name: pki.Name(name), SigningKey: publicKeyOf(testKey(name)), AgreementKey: [32]byte{9}}, start)))
}

func certificate(name string, issued *pki.Issued) *tls.Certificate {
	return &tls.Certificate{Certificate: issued.Chain, PrivateKey: testKey(name)}
}

// must panics on an error. Use it for steps that fail only if the test itself is wrong.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got error %v, want %v", what, got, want)
	}
}
