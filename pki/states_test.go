package pki_test

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"slices"
	"testing"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/internal/test/truststates"
	"github.com/secgossip/secgossip/pki"
)

// imitate returns a copy of a certificate that a stranger has signed, with another signer id. If hasOwnKey is true, the
// copy also has the stranger's key.
func imitate(t testing.TB, cert *x509.Certificate, signerID []byte, hasOwnKey bool) *x509.Certificate {
	key, public := truststates.Key(100), cert.PublicKey
	if hasOwnKey {
		public = key.Public()
	}
	ownID := cose.KeyIDOf([]byte(key[32:]))
	extensions := slices.Clone(cert.Extensions)
	for i, e := range extensions {
		switch id := e.Id.String(); {
		case id == "2.5.29.14" && hasOwnKey:
			extensions[i].Value, _ = asn1.Marshal(ownID[:])
		case id == "2.5.29.35":
			extensions[i].Value, _ = asn1.Marshal(struct {
				ID []byte `asn1:"tag:0"`
			}{signerID})
		}
	}
	raw, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber: cert.SerialNumber, RawSubject: cert.RawSubject, NotBefore: cert.NotBefore, NotAfter: cert.NotAfter,
		ExtraExtensions: extensions,
	}, &x509.Certificate{RawSubject: cert.RawIssuer}, public, key)
	if err == nil {
		cert, err = x509.ParseCertificate(raw)
	}
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

// Each two bytes of input choose a certificate of the cluster's history, and whether and how a stranger imitates it.
// Callers continue a handshake after the errors in genuineOnly, so a stranger's leaf must never cause them.
func FuzzStrangersChainIsRefusedInEachState(f *testing.F) {
	states := truststates.All(f)
	var genuine []*x509.Certificate
	ids := [][]byte{nil, {1}, make([]byte, 20)}
	for _, raw := range states[len(states)-1].Certificates {
		cert, _ := x509.ParseCertificate(raw)
		if genuine = append(genuine, cert); cert.IsCA &&
			!slices.ContainsFunc(ids, func(id []byte) bool { return slices.Equal(id, cert.SubjectKeyId) }) {
			ids = append(ids, cert.SubjectKeyId)
		}
	}
	for state := range states {
		f.Add(uint8(state), []byte{})
		for _, leaf := range []byte{1, 3} { // a node of the root key, and a node of an issuer
			f.Add(uint8(state), []byte{leaf, 2})
			for _, next := range []byte{4, 9} { // an issuer, and the link to a new root key
				for _, how := range []byte{0, 2, 6, 7} {
					f.Add(uint8(state), []byte{leaf, 3, next, how})
				}
			}
		}
	}
	genuineOnly := []error{nil, pki.ErrRevoked, pki.ErrExpired, pki.ErrSignerRevoked}
	f.Fuzz(func(t *testing.T, number uint8, choices []byte) {
		state := states[int(number)%len(states)]
		trust := state.NewTrust()
		var chain []*x509.Certificate
		for pair := range slices.Chunk(choices[:min(len(choices)&^1, 12)], 2) {
			cert, how := genuine[int(pair[0])%len(genuine)], int(pair[1])
			if how > 0 || chain == nil {
				cert = imitate(t, cert, ids[how/2%len(ids)], how%2 == 1)
			}
			chain = append(chain, cert)
		}
		for _, kind := range []pki.Kind{pki.KindNode, pki.KindClient} {
			_, err := trust.VerifyChain(chain, truststates.Now, kind)
			if slices.ContainsFunc(genuineOnly, func(target error) bool { return errors.Is(err, target) }) {
				t.Errorf("%s: a stranger's chain counts as genuine: %v", state.Name, err)
			}
		}
		for _, cert := range chain { // none of these calls may panic
			_, _ = trust.AddIssuer(cert.Raw, truststates.Now)
			_ = trust.CheckMember(cert)
			_ = trust.Rechained([][]byte{cert.Raw, cert.Raw})
			trust.AcceptChain([]*x509.Certificate{cert}, truststates.Now)
		}
	})
}
