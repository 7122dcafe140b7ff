package pki_test

import (
	"crypto/x509"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/truststates"
	"github.com/secgossip/secgossip/pki"
)

func check[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// afterReplacement returns a host's trust store after root key 2 has replaced root key 1, and both authorities. The old
// authority has a trust store of its own, which knows no replacement. before runs while the old key is the only key.
func afterReplacement(
	t *testing.T, before func(*pki.Trust, *pki.Authority),
) (trust *pki.Trust, old, next *pki.Authority) {
	now := truststates.Now
	bundle := pki.EncodeCertificates([][]byte{check(pki.NewRoot("demo", truststates.Key(1), now.AddDate(-2, 0, 0)))(t)})
	trust = check(pki.ParseBundle(bundle))(t)
	old = check(pki.NewRootAuthority(truststates.Key(1), check(pki.ParseBundle(bundle))(t)))(t)
	before(trust, old)
	for _, raw := range check(old.Successor(truststates.Key(2), now))(t) {
		check(trust.AddIssuer(raw, now))(t)
	}
	next = check(pki.NewRootAuthority(truststates.Key(2), trust))(t)
	check(trust.AddIssuer(check(next.Retire(now))(t), now))(t)
	return trust, old, next
}

// A replaced root key must not change what a host thinks of the signatures of the current root key.
func TestReplacedRootKeyCannotHideItsSuccessor(t *testing.T) {
	now := truststates.Now
	for name, signed := range map[string]time.Time{"long": now, "short": now.Add(time.Minute - pki.IssuerLife)} {
		trust, old, next := afterReplacement(t, func(*pki.Trust, *pki.Authority) {})
		client := func(name pki.Name, key byte) []byte {
			return check(next.Client(pki.ClientRequest{Name: name, SigningKey: truststates.PublicKey(key)}, now))(t).Credential
		}
		known := client("admin", 10)
		check(trust.VerifyCredential(known, now))(t)
		if added, _ := trust.AddIssuer(check(old.Issuer("x", truststates.PublicKey(2), signed))(t), now); added {
			t.Errorf("%s: the host stores and forwards an issuer that has the key of the current root", name)
		}
		later := now.Add(time.Hour)
		if _, err := trust.VerifyCredential(known, later); err != nil {
			t.Errorf("%s: an accepted identity of the current root key: %v", name, err)
		}
		if _, err := trust.VerifyCredential(client("second", 11), later); err != nil {
			t.Errorf("%s: a new identity of the current root key: %v", name, err)
		}
	}
}

// A replaced root key must not change the name or the dates of an issuer that it has signed before the replacement.
func TestReplacedRootKeyCannotChangeAnIssuer(t *testing.T) {
	now, begin := truststates.Now, truststates.Now.AddDate(0, -1, 0)
	var node []byte
	trust, old, _ := afterReplacement(t, func(trust *pki.Trust, old *pki.Authority) {
		raw := check(old.Issuer("keeper", truststates.PublicKey(30), begin))(t)
		check(trust.AddIssuer(raw, begin))(t)
		issuer := check(pki.NewAuthority(check(x509.ParseCertificate(raw))(t), truststates.Key(30), trust))(t)
		request := pki.NodeRequest{Name: "web", SigningKey: truststates.PublicKey(40), AgreementKey: [32]byte{9}}
		node = check(issuer.Node(request, begin))(t).Credential
		check(trust.VerifyCredential(node, begin))(t)
	})
	credential := check(trust.VerifyFormer(node, begin))(t)
	_, _ = trust.AddIssuer(check(old.Issuer("other", truststates.PublicKey(30), now))(t), now)
	if got := check(x509.ParseCertificate(trust.SignerCertificate(credential)))(t).Subject.CommonName; got != "keeper" {
		t.Errorf("the issuing key of %q now belongs to %q", "keeper", got)
	}
	if _, err := trust.VerifyFormer(node, begin); err != nil {
		t.Errorf("a statement from before the replacement: %v", err)
	}
}
