// Package truststates builds the trust store of one cluster in each of its rare states, for tests and fuzz targets.
package truststates

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/rootplan"
	"github.com/secgossip/secgossip/pki"
)

// Now is the time at which all certificates are valid.
var Now = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC)

// State is a moment in the history of a cluster. Each state includes the steps of the earlier states.
type State struct {
	Name string
	// Certificates holds all genuine certificates of that history, in DER.
	Certificates [][]byte

	steps []func(*pki.Trust)
	root  []byte
}

// NewTrust returns a new trust store in this state.
func (s State) NewTrust() *pki.Trust {
	trust, _ := pki.ParseBundle(pki.EncodeCertificates([][]byte{s.root})) // All has parsed it
	for _, step := range s.steps {
		step(trust)
	}
	return trust
}

// Key returns a fixed key. The cluster uses the numbers below 100.
func Key(number byte) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{number}, ed25519.SeedSize))
}

func public(number byte) ed25519.PublicKey { return Key(number).Public().(ed25519.PublicKey) }

// All returns the states, from a new cluster to a cluster with the most root keys.
func All(t testing.TB) (all []State) {
	t.Helper()
	s := State{root: must(pki.NewRoot("demo", Key(1), Now))(t)}
	trust := s.NewTrust()
	apply := func(step func(*pki.Trust)) { step(trust); s.steps = append(slices.Clip(s.steps), step) }
	add := func(certs ...[]byte) {
		s.Certificates = slices.Concat(s.Certificates, certs)
		apply(func(trust *pki.Trust) {
			for _, raw := range certs {
				_, _ = trust.AddIssuer(raw, Now) // refuses the leaves
			}
		})
	}
	reach := func(name string) { s.Name = name; all = append(all, s) }
	issue := func(by *pki.Authority, name pki.Name, key byte) {
		add(must(by.Node(pki.NodeRequest{Name: name, SigningKey: public(key), AgreementKey: [32]byte{9}}, Now))(t).Chain...)
		add(must(by.Client(pki.ClientRequest{Name: name, SigningKey: public(key + 1)}, Now))(t).Chain[0])
	}
	root := must(pki.NewRootAuthority(Key(1), trust))(t)
	add(s.root)
	issue(root, "web-1", 20)
	reach("fresh")
	var issuer *x509.Certificate
	for i := range byte(2) {
		issuer = must(x509.ParseCertificate(must(root.Issuer(pki.Name(fmt.Sprint("keeper-", i)), public(30+i), Now))(t)))(t)
		issue(must(pki.NewAuthority(issuer, Key(30+i), trust))(t), pki.Name(fmt.Sprint("db-", i)), 40+2*i)
	}
	reach("several issuers")
	apply(func(trust *pki.Trust) {
		trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool {
			return name == "keeper-0" || name == "web-1"
		})
	})
	reach("revocations")
	list := must(root.SignTrustList(pki.TrustList{
		Nodes: []pki.ListEntry{pki.NodeEntry("db-1", public(42))}, Ended: []pki.ListEntry{pki.KeyEntry(public(30))},
	}, Now))(t)
	apply(func(trust *pki.Trust) { _, _ = trust.AddTrustList(list) })
	reach("trust list")
	for key := byte(2); key <= rootplan.MaxRoots; key++ {
		add(must(root.Successor(Key(key), Now))(t)...)
		root = must(pki.NewRootAuthority(Key(key), trust))(t)
		if key <= 3 {
			reach(fmt.Sprint("root key ", key, " begun"))
		}
		add(must(root.Reissue(issuer, Now))(t), must(root.Retire(Now.Add(time.Hour)))(t))
		if key == 2 || key == rootplan.MaxRoots {
			reach(fmt.Sprint("root key ", key, " in force"))
		}
	}
	return all
}

func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}
