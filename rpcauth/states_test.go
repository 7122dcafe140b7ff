package rpcauth_test

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/truststates"
	"github.com/secgossip/secgossip/rpcauth"
)

// The gate must be safe with any listener, so it may see each certificate of the cluster. No call here has a token.
func TestGateRefusesACallWithoutATokenInEachState(t *testing.T) {
	for _, state := range truststates.All(t) {
		for i := range len(state.Certificates) - 1 {
			gate, err := rpcauth.NewGate(rpcauth.GateConfig{
				Verifier: rpcauth.NewVerifier(state.NewTrust()), Rules: map[string]rpcauth.Rule{"/Renew": {Anyone: true}},
				Now: func() time.Time { return truststates.Now }, Audit: func(rpcauth.AuditRecord) {},
			})
			if err != nil {
				t.Fatal(err)
			}
			chain, _ := x509.ParseCertificates(slices.Concat(state.Certificates[i : i+2]...))
			request, answer := httptest.NewRequest("POST", "/Renew", nil), httptest.NewRecorder()
			request.TLS = &tls.ConnectionState{HandshakeComplete: true, PeerCertificates: chain}
			gate.Wrap(http.NotFoundHandler()).ServeHTTP(answer, request)
			if answer.Code != http.StatusUnauthorized {
				t.Errorf("%s, %s: got status %d, want 401", state.Name, chain[0].Subject, answer.Code)
			}
		}
	}
}
