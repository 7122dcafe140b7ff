package secgossip

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/epochs"
)

// rootChange holds the state of a replacement of the root key.
type rootChange struct {
	c           *cluster
	key         *keyring.SigningKey
	trust       *pki.Trust // the Trust of the operator who has the root keys
	signedCerts [][]byte   // all certificates that were signed for the replacement
}

func (c *cluster) replaceRootKey(issuers ...*pki.Authority) *rootChange {
	t := c.t
	s := &rootChange{c: c, key: must(keyring.NewSigningKey())(t), trust: c.trust()}
	s.learn(must(must(pki.NewRootAuthority(c.root.Signer(), s.trust))(t).Successor(s.key, time.Now()))(t)...)
	for _, issuer := range issuers {
		s.learn(must(s.nextRoot().Reissue(issuer.Certificate(time.Now()), time.Now()))(t))
	}
	return s
}

func (s *rootChange) learn(certs ...[]byte) {
	s.c.t.Helper()
	for _, raw := range certs {
		must(s.trust.AddIssuer(raw, time.Now()))(s.c.t)
	}
	s.signedCerts = append(s.signedCerts, certs...)
}

func (s *rootChange) nextRoot() *pki.Authority {
	return must(pki.NewRootAuthority(s.key, s.trust))(s.c.t)
}

// sendTo passes all certificates of the replacement to a host.
func (s *rootChange) sendTo(h *host) {
	s.c.t.Helper()
	if err := h.node.TakeRoots(s.signedCerts); err != nil {
		s.c.t.Fatal(err)
	}
}

func (h *host) hasNewestRoot(root *pki.Authority) bool {
	id, _ := h.node.config.Trust.NewestRoot()
	return id == root.KeyID()
}

func TestRootIsReplacedWhileAHostIsAway(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		issuer := c.issuer("a")
		a, b, d, away := c.host("a"), c.host("b"), c.host("d"), c.host("away")
		c.issuedBy(issuer, a, pki.RoleKeeper)
		c.issuedBy(issuer, b)
		c.issuedBy(issuer, d)
		c.issuedBy(issuer, away)
		a.start()
		for _, h := range []*host{b, d, away} {
			h.start().join(a)
		}
		c.settle()
		away.stop()

		s := c.replaceRootKey(issuer)
		s.sendTo(b)
		c.settle()
		for _, h := range []*host{a, b, d} {
			if !h.hasNewestRoot(s.nextRoot()) || h.node.config.Trust.IsRootReplaced() {
				t.Fatalf("%s has not learned the new root key, or already rejects the old one", h.name)
			}
		}
		time.Sleep(3 * epochs.KeeperCheckInterval) // the first epoch depends only on the old root key
		if a.node.ledger.State().PrimaryEpoch == 1 {
			t.Error("epoch 1 is still in use, although new members would reject its keeper")
		}
		s.learn(must(s.nextRoot().Retire(time.Now()))(t))
		s.sendTo(d)
		c.settle()
		for _, h := range []*host{a, b, d} {
			if !h.node.config.Trust.IsRootReplaced() {
				t.Errorf("%s still trusts the old root", h.name)
			}
		}

		// An attacker with the old root key can no longer create members.
		thief := c.host("thief")
		thief.start()
		if _, err := thief.node.Join(t.Context(), []string{a.addr.String()}); err == nil {
			t.Error("a host joins that the old root has signed since")
		}
		thief.stop()

		// This host was down during the whole replacement, and knows only the old root key.
		away.start()
		time.Sleep(time.Minute)
		if got := away.statuses(); !strings.Contains(got, "a alive") || !away.hasNewestRoot(s.nextRoot()) || !away.node.config.Trust.IsRootReplaced() {
			t.Errorf("the host that was away sees %q", got)
		}
		// A new host trusts only the new root key.
		c.bundle = s.trust.Bundle()
		newcomer := c.host("new")
		c.issuedBy(must(pki.NewIssuer([]*x509.Certificate{issuer.Certificate(time.Now())}, issuer.Signer(), s.trust))(t), newcomer)
		newcomer.start().join(b)
		c.settle()
		if got, want := newcomer.statuses(), "a alive, away alive, b alive, d alive, new alive"; got != want {
			t.Errorf("a newcomer sees %q, want %q", got, want)
		}
		if newcomer.node.ledger.State().PrimaryEpoch != a.node.ledger.State().PrimaryEpoch {
			t.Error("a newcomer has another epoch")
		}
	})
}
