package rpc

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"testing"

	"github.com/secgossip/secgossip/internal/test/truststates"
	"github.com/secgossip/secgossip/pki"
)

// The commands take IsRefusedHandshake to mean that a genuine agent has refused the client.
func TestStrangersCertificateIsNoRefusedHandshake(t *testing.T) {
	key, now := truststates.Key(100), truststates.Now
	var chain []*x509.Certificate
	signer := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "remote error: tls: bad certificate"},
		NotBefore: now, NotAfter: now.AddDate(1, 0, 0),
	}
	leaf := &x509.Certificate{SerialNumber: big.NewInt(2), NotBefore: now, NotAfter: signer.NotAfter}
	for _, cert := range []*x509.Certificate{leaf, signer} {
		raw, err := x509.CreateCertificate(rand.Reader, cert, signer, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		cert, _ = x509.ParseCertificate(raw)
		chain = append(chain, cert)
	}
	_, err := truststates.All(t)[0].NewTrust().VerifyChain(chain, now, pki.KindNode)
	if IsRefusedHandshake(dialError("192.0.2.1:7373", err)) {
		t.Errorf("counts as a refusal by an agent: %v", err)
	}
}
