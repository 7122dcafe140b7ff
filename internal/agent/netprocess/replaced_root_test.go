package netprocess

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/test/truststates"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// replaceRootKey replaces the first root key in trust, and returns the authority of its successor.
func replaceRootKey(t *testing.T, old *pki.Authority, trust *pki.Trust) *pki.Authority {
	certs, err := old.Successor(truststates.Key(2), truststates.Now)
	check(t, err)
	for _, raw := range certs {
		_, err := trust.AddIssuer(raw, truststates.Now)
		check(t, err)
	}
	next, err := pki.NewRootAuthority(truststates.Key(2), trust)
	check(t, err)
	retirement, err := next.Retire(truststates.Now.Add(time.Hour))
	check(t, err)
	_, err = trust.AddIssuer(retirement, truststates.Now)
	check(t, err)
	return next
}

func TestClientOfAReplacedRootKeyIsNotRecorded(t *testing.T) {
	fresh, now, key := truststates.All(t)[0], truststates.Now, truststates.PublicKey(100)
	old, trust := fresh.NewRoot(t), fresh.NewTrust()
	next := replaceRootKey(t, old, trust)
	gate, err := rpcauth.NewGate(rpcauth.GateConfig{
		Verifier: rpcauth.NewVerifier(trust), Rules: map[string]rpcauth.Rule{"/Renew": {Anyone: true}},
		Now: func() time.Time { return now }, Audit: func(rpcauth.AuditRecord) {},
	})
	check(t, err)
	var got []bool
	calls := gate.Wrap(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		caller, _ := rpcauth.PrincipalFrom(r.Context())
		got = append(got, isValidRootClient(trust, caller))
	}))
	for _, root := range []*pki.Authority{old, next} {
		issued, err := root.Client(pki.ClientRequest{Name: "ci", SigningKey: key}, now)
		check(t, err)
		chain, err := x509.ParseCertificates(slices.Concat(issued.Chain...))
		check(t, err)
		grants := []rpcauth.Grant{"admin"}
		_, token, err := rpcauth.Mint(root, rpcauth.TokenRequest{Subject: "ci", Key: key, Grants: grants}, now)
		check(t, err)
		request := httptest.NewRequest("POST", "/Renew", nil)
		request.TLS = &tls.ConnectionState{HandshakeComplete: true, PeerCertificates: chain}
		request.Header.Set("Authorization", "Bearer "+rpcauth.TokenText(token))
		calls.ServeHTTP(httptest.NewRecorder(), request)
	}
	if want := []bool{false, true}; !slices.Equal(got, want) {
		t.Errorf("got %v for the clients of the old and the new root key, want %v", got, want)
	}
}

// Without the genuine certificate of an issuer, a new runner would accept the first copy from the replaced root key.
func TestNewRunnerKeepsTheIssuersOfAReplacedRootKey(t *testing.T) {
	state, now := truststates.All(t)[1], truststates.Now
	trust := state.NewTrust()
	chain, err := x509.ParseCertificates(slices.Concat(state.Certificates[3:5]...)) // a node and its issuer
	check(t, err)
	trust.AcceptChain(chain, now)
	replaceRootKey(t, state.NewRoot(t), trust)
	ofRunner, err := pki.ParseBundle(trust.Bundle())
	check(t, err)

	a, b := net.Pipe()
	r, runner := newRunnerClient(link.New(a, link.Network)), link.New(b, link.Runner)
	defer runner.Close()
	defer r.link.Close()
	r.trust.trust = trust
	go r.link.Serve()
	go runner.Serve(
		link.OnMessage(func(m *link.Issuer) error {
			_, _ = ofRunner.AddIssuer(m.Certificate, now)
			return nil
		}),
		link.OnMessage(func(m *link.AcceptedIdentities) error { return ofRunner.Accept(m.All, now) }),
		link.OnCall(nil, func(context.Context, *link.ConfirmTrust) (struct{}, error) { return struct{}{}, nil }))
	check(t, r.sendTrust())
	_, err = link.Call(t.Context(), r.link, time.Minute, new(link.ConfirmTrust))
	check(t, err)
	if !slices.ContainsFunc(ofRunner.Issuers(), func(raw []byte) bool { return slices.Equal(raw, chain[1].Raw) }) {
		t.Error("the runner lacks the issuer of an accepted node")
	}
}
