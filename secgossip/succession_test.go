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

// succession replaces the root of a cluster, whose keepers' issuers it knows.
type succession struct {
	c     *cluster
	key   *keyring.SigningKey
	trust *pki.Trust // of whoever has the roots
	all   [][]byte   // what was signed for it
}

func (c *cluster) replaceRootKey(issuers ...*pki.Authority) *succession {
	t := c.t
	s := &succession{c: c, key: must(keyring.NewSigningKey())(t), trust: c.trust()}
	s.learn(must(must(pki.NewRootAuthority(c.root.Signer(), s.trust))(t).Successor(s.key, time.Now()))(t)...)
	for _, issuer := range issuers {
		s.learn(must(s.next().Reissue(issuer.Certificate(time.Now()), time.Now()))(t))
	}
	return s
}

func (s *succession) learn(certs ...[]byte) {
	s.c.t.Helper()
	for _, raw := range certs {
		must(s.trust.AddIssuer(raw, time.Now()))(s.c.t)
	}
	s.all = append(s.all, certs...)
}

func (s *succession) next() *pki.Authority { return must(pki.NewRootAuthority(s.key, s.trust))(s.c.t) }

// sendTo hands a host everything.
func (s *succession) sendTo(h *host) {
	s.c.t.Helper()
	if err := h.node.TakeRoots(s.all); err != nil {
		s.c.t.Fatal(err)
	}
}

func (h *host) hasNewestRoot(root *pki.Authority) bool {
	id, _ := h.node.config.Trust.NewestRoot()
	return id == root.KeyID()
}

func TestRootIsReplacedWhileAHostIsAway(t *testing.T) {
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
			if !h.hasNewestRoot(s.next()) || h.node.config.Trust.IsRootReplaced() {
				t.Fatalf("%s has not heard of the new root, or counts the old one out", h.name)
			}
		}
		time.Sleep(3 * epochs.KeepEvery) // the founder's epoch rests on the old root alone
		if a.node.ledger.State().Primary == 1 {
			t.Error("the epoch stays whose keeper newcomers would not believe")
		}
		s.learn(must(s.next().Retire(time.Now()))(t))
		s.sendTo(d)
		c.settle()
		for _, h := range []*host{a, b, d} {
			if !h.node.config.Trust.IsRootReplaced() {
				t.Errorf("%s still trusts the old root", h.name)
			}
		}

		// Whoever has the old root's key makes nobody a member any more.
		thief := c.host("thief")
		thief.start()
		if _, err := thief.node.Join(t.Context(), []string{a.addr.String()}); err == nil {
			t.Error("a host joins that the old root has signed since")
		}
		thief.stop()

		// Away for all of it, with the old root alone.
		away.start()
		time.Sleep(time.Minute)
		if got := away.statuses(); !strings.Contains(got, "a alive") || !away.hasNewestRoot(s.next()) || !away.node.config.Trust.IsRootReplaced() {
			t.Errorf("the host that was away sees %q", got)
		}
		// A newcomer trusts the new root alone.
		c.bundle = s.trust.Bundle()
		newcomer := c.host("new")
		c.issuedBy(must(pki.NewIssuer([]*x509.Certificate{issuer.Certificate(time.Now())}, issuer.Signer(), s.trust))(t), newcomer)
		newcomer.start().join(b)
		c.settle()
		if got, want := newcomer.statuses(), "a alive, away alive, b alive, d alive, new alive"; got != want {
			t.Errorf("a newcomer sees %q, want %q", got, want)
		}
		if newcomer.node.ledger.State().Primary != a.node.ledger.State().Primary {
			t.Error("a newcomer has another epoch")
		}
	})
}
