package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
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
	bundle, err := os.ReadFile(filepath.Join(c.PathOf(memo), "bundle.pem"))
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

// listMembers calls ListMembers with a certificate and a token, and returns the response. If token is empty,
// it sends no token.
func (c *caller) listMembers(ctx context.Context, own *tls.Certificate, token string) (status int, body string, err error) {
	ctx, cancel := context.WithTimeout(ctx, lab.Patience)
	defer cancel()
	url := "https://" + c.addr + "/secgossip.v1.AgentService/ListMembers"
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader("{}"))
	if err != nil {
		return 0, "", err
	}
	request.Header.Set("Content-Type", "application/json")
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	transport := &http.Transport{TLSClientConfig: c.tls(own), DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	content, err := io.ReadAll(io.LimitReader(response.Body, 1<<20))
	return response.StatusCode, string(content), err
}

// callWithoutRights shows that calls without a certificate or without the right token are rejected.
func callWithoutRights(ctx context.Context, n *narrator, c *cluster) error {
	n.beginStep("The RPC of web-1 refuses calls without valid credentials:")
	call, err := c.newCaller(c.nodes[0])
	if err != nil {
		return err
	}
	own, err := tls.LoadX509KeyPair(filepath.Join(c.PathOf(memo), "client/client.crt"), filepath.Join(c.PathOf(memo), "client/client.key"))
	if err != nil {
		return err
	}
	memoToken, memoErr := readToken(c.PathOf(memo))
	operatorToken, operatorErr := readToken(c.PathOf(keeper))
	if err := errors.Join(memoErr, operatorErr); err != nil {
		return err
	}

	err = call.handshakeAndRead(ctx, new(tls.Certificate))
	if refused, ok := errors.AsType[*net.OpError](err); !ok || refused.Op != "remote error" {
		return fmt.Errorf("no client certificate: got %v, want a refusal in the handshake", err)
	}
	n.printResult("no client certificate: the TLS handshake fails with %q", err)

	// First make a valid call, to show that only the token causes the rejections below.
	status, body, err := call.listMembers(ctx, &own, memoToken)
	if err != nil || status != http.StatusOK {
		return fmt.Errorf("memo's certificate and token: got %d %q, %v, want 200", status, body, err)
	}
	status, without, err := call.listMembers(ctx, &own, "")
	if err != nil || status != http.StatusUnauthorized {
		return fmt.Errorf("no token: got %d %q, %v, want 401", status, without, err)
	}
	n.printResult("memo's certificate without its token: HTTP %d %s", status, strings.TrimSpace(without))
	status, foreign, err := call.listMembers(ctx, &own, operatorToken)
	if err != nil || status != http.StatusUnauthorized || foreign != without {
		return fmt.Errorf("another's token: got %d %q, %v, want 401 %q", status, foreign, err, without)
	}
	n.printResult("memo's certificate with the operator's token: HTTP %d with the same message; with memo's own token: HTTP 200", status)
	return nil
}

func readToken(home string) (string, error) {
	token, err := os.ReadFile(filepath.Join(home, "client/token"))
	return strings.TrimSpace(string(token)), err
}

// fireUngranted shows that a grant for one event does not permit another event.
func fireUngranted(ctx context.Context, n *narrator, c *cluster) error {
	n.beginStep("memo fires an event outside its grants: secgossip event deploy v1")
	before, err := c.handlerStats(ctx)
	if err != nil {
		return err
	}
	_, err = c.Ask(ctx, memo, c.nodes[0], "event", "deploy", "v1")
	refused, ok := errors.AsType[*lab.CommandError](err)
	if !ok || refused.Code != 4 || !strings.Contains(refused.Stderr, `needs the grant "event:deploy"`) {
		return fmt.Errorf("ungranted event: got %v, want exit code 4 and the grant that is missing", err)
	}
	after, err := c.handlerStats(ctx)
	if err != nil {
		return err
	}
	if !maps.Equal(before, after) {
		return fmt.Errorf("handler runs: got %v after a refused event, want %v as before it", after, before)
	}
	message, _, _ := strings.Cut(refused.Stderr, "\n")
	n.printResult("%s", message)
	n.printResult("exit code %d, and no handler ran on any node", refused.Code)
	return nil
}

// handlerStats returns each agent's statistics for the handler that runs on every user event.
func (c *cluster) handlerStats(ctx context.Context) (map[string]string, error) {
	all := make(map[string]string)
	for _, node := range c.nodes {
		info, err := c.Info(ctx, memo, node)
		if err != nil {
			return nil, err
		}
		for name, stats := range info["event_handlers"] {
			if strings.HasSuffix(name, "tell.sh") {
				all[node.Name] = stats
			}
		}
	}
	if len(all) != len(c.nodes) {
		return nil, fmt.Errorf("figures of handlers: got %v, want those of %d nodes", all, len(c.nodes))
	}
	return all, nil
}
