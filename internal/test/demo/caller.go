package main

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/test/lab"
	"github.com/secgossip/secgossip/pki"
)

// caller makes raw RPC calls to one agent, with arbitrary certificates and tokens.
type caller struct {
	trust *pki.Trust
	addr  string
}

// newCaller returns a caller that trusts the cluster's root CA and has no identity.
func (c *cluster) newCaller(at *lab.Node) (*caller, error) {
	bundle, err := os.ReadFile(filepath.Join(c.PathOf(alice), "bundle.pem"))
	if err != nil {
		return nil, err
	}
	trust, err := pki.ParseBundle(bundle)
	return &caller{trust, at.RPC}, err
}

// tls returns a client configuration that presents own. It always verifies the agent's certificate.
func (c *caller) tls(own *tls.Certificate) *tls.Config {
	return c.trust.ClientTLS(func() (*tls.Certificate, error) { return own, nil }, "web-1", time.Now)
}

// handshakeAndRead connects with a certificate and returns the error of the first read. In TLS 1.3 the client
// finishes the handshake before the server checks the certificate, so a rejection appears only in that read.
func (c *caller) handshakeAndRead(ctx context.Context, own *tls.Certificate) error {
	ctx, cancel := context.WithTimeout(ctx, lab.Patience)
	defer cancel()
	dialer := &tls.Dialer{Config: c.tls(own)}
	conn, err := dialer.DialContext(ctx, "tcp", c.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	// An agent that accepts the certificate sends nothing, so the read times out.
	if err := conn.SetReadDeadline(time.Now().Add(lab.Patience)); err != nil {
		return err
	}
	_, err = conn.Read(make([]byte, 1))
	return err
}

// answer holds the HTTP status and the body of a response.
type answer struct {
	status int
	body   string
}

// listMembers calls ListMembers with a certificate and a token, and returns the response. If token is empty,
// it sends no token.
func (c *caller) listMembers(ctx context.Context, own *tls.Certificate, token string) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, lab.Patience)
	defer cancel()
	url := "https://" + c.addr + "/secgossip.v1.AgentService/ListMembers"
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader("{}"))
	if err != nil {
		return answer{}, err
	}
	request.Header.Set("Content-Type", "application/json")
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	transport := &http.Transport{TLSClientConfig: c.tls(own), DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return answer{}, err
	}
	defer response.Body.Close()
	content, err := io.ReadAll(io.LimitReader(response.Body, 1<<20))
	return answer{response.StatusCode, string(content)}, err
}
