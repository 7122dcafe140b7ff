package service

import (
	"crypto/ed25519"
	"crypto/tls"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip"
)

// startKeeper starts the only node of the cluster on loopback.
func (c *testClients) startKeeper() *secgossip.Node {
	dir := c.t.TempDir()
	signing, err := keyring.NewSigningKey()
	c.failOnError(err)
	agreement, err := keyring.NewAgreementKey()
	c.failOnError(err)
	issued, err := c.authority.Node(pki.NodeRequest{
		Name: "keeper", SigningKey: signing.Public().(ed25519.PublicKey), AgreementKey: agreement.Public(),
		Roles: []pki.Role{pki.RoleKeeper},
	}, time.Now())
	c.failOnError(err)
	certificate := &tls.Certificate{Certificate: issued.Chain, PrivateKey: signing}
	identity := secgossip.Identity{
		Name: "keeper", Credential: issued.Credential, Signing: signing, Agreement: agreement,
		Certificate: func() (*tls.Certificate, error) { return certificate, nil },
	}
	ring, err := secgossip.NewClusterKeyring(identity, c.trust, time.Now())
	c.failOnError(err)
	locker, err := keyring.NewMachineLocker(filepath.Join(dir, "unlock.key"))
	c.failOnError(err)
	file, err := keyring.CreateFile(filepath.Join(dir, "keyring.age"), locker, ring)
	c.failOnError(err)
	node, err := secgossip.New(secgossip.Config{
		Identity: identity, Trust: c.trust, Keyring: file, StateDir: dir,
		Bind: netip.MustParseAddrPort("127.0.0.1:0"), Logger: slog.New(slog.DiscardHandler),
	})
	c.failOnError(err)
	c.t.Cleanup(func() { _ = node.Close() })
	return node
}

// Threat K22: a keeper waits for the enrollments of other keepers before it signs. The caller is evicted meanwhile.
func TestClientThatIsEvictedDuringItsCallRevokesNothing(t *testing.T) {
	for _, procedure := range []string{
		secgossipv1connect.AgentServiceRevokeProcedure, secgossipv1connect.AgentServiceRevokeNameProcedure,
	} {
		c, logger := newTestClients(t), slog.New(slog.DiscardHandler)
		node := c.startKeeper()
		s := New(Config{
			Node: node, Trust: c.trust, Logger: logger, Context: t.Context(),
			Process: fakeProcess{onListEnrollments: func() {
				c.trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool {
					return name == "bob"
				})
			}},
		})
		r := httptest.NewRequest(http.MethodPost, procedure, strings.NewReader(`{"verb":"ban","name":"web-1"}`))
		r.Header.Set("Content-Type", "application/json")
		answer := c.call("bob", 3, r, rpc.Handler(s, logger).ServeHTTP)
		if got := node.Revocations(); answer.Code != http.StatusUnauthorized || len(got) > 0 {
			t.Errorf("%s: got status %d and %d revocations, want %d and none",
				procedure, answer.Code, len(got), http.StatusUnauthorized)
		}
	}
}
