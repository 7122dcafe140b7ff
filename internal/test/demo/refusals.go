package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
)

// showMissingCredentials shows that calls without a certificate or without the right token are refused.
func showMissingCredentials(ctx context.Context, n *narrator, c *cluster) error {
	n.beginStep("Callers without a certificate or without a token cannot even list the hosts.")
	call, err := c.newCaller(c.nodes[0])
	if err != nil {
		return err
	}
	err = call.handshakeAndRead(ctx, new(tls.Certificate))
	refusal, ok := errors.AsType[*net.OpError](err)
	if !ok || refusal.Op != "remote error" {
		return fmt.Errorf("no certificate: got %v, expected a refusal in the handshake", err)
	}
	n.printLine("Sent no certificate, and got %q.", refusal.Err)
	return c.showWrongTokens(ctx, n, call)
}

// showWrongTokens calls an agent with the certificate of alice, and shows that only her own token is accepted.
func (c *cluster) showWrongTokens(ctx context.Context, n *narrator, call *caller) error {
	certificate, err := tls.LoadX509KeyPair(c.clientFile(alice, "client.crt"), c.clientFile(alice, "client.key"))
	if err != nil {
		return err
	}
	aliceToken, err := c.readToken(alice)
	if err != nil {
		return err
	}
	operatorToken, err := c.readToken(keeper)
	if err != nil {
		return err
	}

	// The valid call proves that only the token causes the refusals below.
	got, err := call.listMembers(ctx, &certificate, aliceToken)
	if err != nil || got.status != http.StatusOK {
		return fmt.Errorf("valid certificate and token: got %+v, %v, expected status 200", got, err)
	}
	refusal, err := call.listMembers(ctx, &certificate, "")
	if err != nil || refusal.status != http.StatusUnauthorized {
		return fmt.Errorf("no token: got %+v, %v, expected status 401", refusal, err)
	}
	n.printLine(`Sent a valid certificate but no token, and got "%d %s".`,
		refusal.status, http.StatusText(refusal.status))
	got, err = call.listMembers(ctx, &certificate, operatorToken)
	if err != nil || got != refusal {
		return fmt.Errorf("another client's token: got %+v, %v, expected %+v", got, err, refusal)
	}
	return nil
}

// clientFile returns the path of a file of the client in home.
func (c *cluster) clientFile(home, name string) string {
	return filepath.Join(c.PathOf(home), "client", name)
}

// readToken returns the token of the client in home.
func (c *cluster) readToken(home string) (string, error) {
	token, err := os.ReadFile(c.clientFile(home, "token"))
	return strings.TrimSpace(string(token)), err
}
