package pki_test

import (
	"bytes"
	"crypto/ed25519"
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
// The errors in genuineOnly describe a genuine certificate, so a stranger's leaf must never cause them.
func FuzzStrangersChainIsRefusedInEachState(f *testing.F) {
	states := truststates.All(f)
	var genuine []*x509.Certificate
	ids := [][]byte{nil, {1}, make([]byte, 20)}
	for _, raw := range states[len(states)-1].Certificates {
		cert, _ := x509.ParseCertificate(raw)
		genuine = append(genuine, cert)
		if cert.IsCA &&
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

func FuzzChangedCertificateIsRefusedInEachState(f *testing.F) {
	states := truststates.All(f)
	var genuine []*x509.Certificate
	for i, raw := range states[len(states)-1].Certificates {
		genuine = append(genuine, check(x509.ParseCertificate(raw))(f))
		f.Add(uint8(i), raw)
	}
	issuer := genuine[7] // of keeper-1, which no state ends
	f.Fuzz(func(t *testing.T, number uint8, raw []byte) {
		cert, err := x509.ParseCertificate(raw)
		if err != nil {
			return
		}
		// Each process of the fuzzer has other serial numbers, but the same keys.
		isGenuine := slices.ContainsFunc(genuine, func(by *x509.Certificate) bool {
			return by.IsCA && ed25519.Verify(by.PublicKey.(ed25519.PublicKey), cert.RawTBSCertificate, cert.Signature)
		})
		trust := states[int(number)%len(states)].NewTrust()
		added, _ := trust.AddIssuer(raw, truststates.Now)
		_, err = trust.VerifyChain([]*x509.Certificate{cert, issuer}, truststates.Now, pki.KindNode)
		if (added || err == nil) && !isGenuine {
			t.Errorf("got that %x is accepted, want an error", raw)
		}
	})
}

func FuzzChangedTrustListIsRefusedInEachState(f *testing.F) {
	states := truststates.All(f)
	for number := range states {
		f.Add(uint8(number), uint(0), []byte{})
		f.Add(uint8(number), uint(40), []byte{1, 0x80})
	}
	f.Fuzz(func(t *testing.T, number uint8, offset uint, mask []byte) {
		root := states[int(number)%len(states)].NewRoot(t)
		list := pki.TrustList{Nodes: []pki.ListEntry{{1}, {2}}, Ended: []pki.ListEntry{{3}}}
		genuine := check(root.SignTrustList(list, truststates.Now))(t)
		raw := bytes.Clone(genuine)
		for i, bits := range mask {
			raw[(offset+uint(i))%uint(len(raw))] ^= bits
		}
		for _, raw := range [][]byte{mask, raw[:offset%uint(len(raw))], raw} {
			if _, err := root.Trust().AddTrustList(raw); (err == nil) != bytes.Equal(raw, genuine) {
				t.Errorf("got %v for %x, want that only %x is accepted", err, raw, genuine)
			}
		}
	})
}
