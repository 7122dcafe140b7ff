package secgossip

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/epochs"
	"github.com/secgossip/secgossip/secgossip/internal/members"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// issuer returns a new issuing CA that the root key has signed.
func (c *cluster) issuer(name string) *pki.Authority {
	c.t.Helper()
	key := must(keyring.NewSigningKey())(c.t)
	der := must(c.root.Issuer(pki.Name(name), key.Public().(ed25519.PublicKey), time.Now()))(c.t)
	return must(pki.NewAuthority(must(x509.ParseCertificate(der))(c.t), key, c.root.Trust()))(c.t)
}

// issuedBy replaces the identity of a host with one that the given issuer has signed.
func (c *cluster) issuedBy(authority *pki.Authority, h *host, roles ...pki.Role) {
	c.t.Helper()
	h.issuedIdentity = must(authority.Node(pki.NodeRequest{
		Name: pki.Name(h.name), SigningKey: h.identity.Signing.Public().(ed25519.PublicKey),
		AgreementKey: h.identity.Agreement.Public(), Roles: roles,
	}, time.Now()))(c.t)
	own := &tls.Certificate{Certificate: h.issuedIdentity.Chain, PrivateKey: h.identity.Signing}
	h.identity.Credential = h.issuedIdentity.Credential
	h.identity.Certificate = func() (*tls.Certificate, error) { return own, nil }
	h.settings = func(config *Config) { must(config.Trust.AddIssuer(h.issuedIdentity.Chain[1], time.Now()))(c.t) }
}

// revocationSum returns the digest of all revocations that a node knows.
func (h *host) revocationSum() [wire.RevocationsDigestSize]byte {
	sum, _ := h.node.revocations.Checksum()
	return sum
}

// removeStateFile removes a state file of a stopped host.
func (h *host) removeStateFile(name string) {
	h.c.t.Helper()
	if err := os.Remove(filepath.Join(h.state, name)); err != nil {
		h.c.t.Fatal(err)
	}
}

// The first host is down when another host restarts. The remaining hosts have different issuers. The state of
// the first release contains no issuer certificates.
func TestNodeFindsMembersThatAnotherKeeperIssued(t *testing.T) {
	skipIfShort(t)
	for _, release := range []string{"this", "first"} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b, d := c.host("a"), c.host("b"), c.host("d")
			c.issuedBy(c.issuer("k"), d)
			a.start()
			b.start().join(a)
			d.start().join(a)
			c.settle()
			for _, h := range []*host{a, b} { // d does not contact members that have announced their leave
				if err := h.node.LeaveToReturn(); err != nil {
					t.Fatal(err)
				}
				h.stop()
			}
			if release == "first" {
				b.removeStateFile(members.IssuersFile)
			}
			b.start()
			time.Sleep(rejoinDeadline)
			if got := b.statuses(); !strings.Contains(got, "d alive") {
				t.Errorf("with the state of %s release b sees %q, want d alive", release, got)
			}
		})
	}
}

// A node has lost its file of issuer certificates. Its saved revocations must still apply from its start.
// After a keeper has signed them again, they also apply at new members.
func TestRevocationOutlivesARestartWithoutItsKeepersIssuer(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		a, b, k, x := c.host("a"), c.host("b"), c.host("k"), c.host("x")
		c.issuedBy(c.issuer("k"), k, pki.RoleKeeper)
		a.start()
		for _, h := range []*host{b, k, x} {
			h.start().join(a)
		}
		c.settle()
		k.revoke(VerbBan, "x")
		c.settle()
		for _, h := range []*host{a, b, k} { // k never returns
			h.stop()
		}
		for _, h := range []*host{b, a} {
			h.removeStateFile(members.IssuersFile)
			h.start()
			x.wantRefusedAt("after a restart", h)
		}
		b.join(a)
		time.Sleep(2 * epochs.KeeperCheckInterval)
		x.wantRefusedAt("when they met", b)
		d := c.host("d").start().join(b)
		x.wantRefusedAt("a newcomer was told", d)
	})
}

// An issuer is valid for a year, and new members reject an expired issuer. So another keeper signs the
// revocations of its keeper again before it expires.
func TestRevocationOutlivesItsKeepersIssuer(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, x := c.host("a"), c.host("k"), c.host("x")
		c.issuedBy(c.issuer("k"), k, pki.RoleKeeper)
		a.start()
		k.start().join(a)
		x.start().join(a)
		c.settle()
		k.revoke(VerbBan, "x")
		c.settle()
		k.stop()
		now := time.Now().Add(pki.IssuerLife - 20*24*time.Hour)
		if got := len(a.node.revocations.ListNeedingNewSignature(now, now.Add(pki.RootLife))); got != 1 {
			t.Errorf("%d are to be signed again 20 days before the issuer's end, want 1", got)
		}
		if got := len(a.node.revocations.ListNeedingNewSignature(time.Now(), now.Add(pki.RootLife))); got != 0 {
			t.Errorf("%d are to be signed again at once, want none", got)
		}
	})
}

// An unban that an already revoked keeper has signed must not replace a valid ban.
func TestUnbanByARevokedKeeperDoesNotEndABan(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, x := c.host("a"), c.host("k", pki.RoleKeeper), c.host("x")
		ban := evictionOf(x, 10)
		ban.Verb, ban.IssuedBefore = wire.VerbBan, wire.Forever
		unban := evictionOf(x, 50)
		unban.Verb = wire.VerbUnban
		r := epochs.NewRevocations(epochs.RevocationsConfig{Trust: c.trust(), Logger: slog.New(slog.DiscardHandler)})
		r.Load(persist.Folder{Path: t.TempDir(), Cluster: c.root.Trust().Cluster()}, time.Now())
		for _, items := range [][][]byte{
			c.signRevocation(a, ban), c.signRevocation(k, unban), c.signRevocation(a, evictionOf(k, 20)),
		} {
			r.Learn(items)
		}
		later := time.Now().Add(time.Hour)
		if !r.Revoked(pki.KindNode, "x", x.identity.Signing.Public().(ed25519.PublicKey), later) {
			t.Error("the ban is forgotten: a keeper ended it that was void by then")
		}
	})
}

// An evicted keeper signs a later, weaker revocation of itself.
func TestKeeperCannotWeakenItsOwnEviction(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k := c.host("a"), c.host("k", pki.RoleKeeper)
		mild := evictionOf(k, 30)
		mild.IssuedBefore = time.Now().Add(-time.Hour)
		eviction, itself := c.signRevocation(a, evictionOf(k, 20)), c.signRevocation(k, mild)
		for _, order := range [][][][]byte{{eviction, itself}, {itself, eviction}} {
			r := epochs.NewRevocations(epochs.RevocationsConfig{Trust: c.trust(), Logger: slog.New(slog.DiscardHandler)})
			for _, items := range order {
				r.Learn(items)
			}
			if !r.Revoked(pki.KindNode, "k", k.identity.Signing.Public().(ed25519.PublicKey), time.Now().Add(-time.Minute)) {
				t.Error("k is valid again")
			}
		}
	})
}

// A keeper whose clock is slow evicts a node again. That must not make a revoked certificate valid.
func TestEvictionIsNeverEarlierThanTheOneBefore(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		a, k, x := c.host("a"), c.host("k", pki.RoleKeeper), c.host("x")
		a.start()
		x.start().join(a)
		c.settle()
		ahead := evictionOf(x, 60_000)
		a.node.revocations.Learn(c.signRevocation(k, ahead))
		said := must(a.node.rotator.EnactRevocation(RevocationRequest{Verb: VerbEvict, Name: "x"}, time.Now()))(t)
		if !said[0].IssuedAt.After(ahead.IssuedAt) || said[0].IssuedBefore.Before(ahead.IssuedBefore.Truncate(time.Millisecond)) {
			t.Errorf("got %+v, want it after %+v", said[0].Revocation, ahead)
		}
	})
}

// An identity or invitation was stolen before its node ever joined, so no member knows its key.
func TestNodeThatNeverJoinedCanBeRevoked(t *testing.T) {
	for _, verb := range []Verb{VerbEvict, VerbBan} {
		inBubble(t, func(t *testing.T, c *cluster) {
			a, b, _ := c.startThree()
			x := c.host("x")
			a.revoke(verb, "x")
			x.start()
			for _, h := range []*host{a, b} {
				x.wantRefusedAt(string(verb), h)
			}
			c.settle()
			if got := x.epochs(); got != "1*" {
				t.Errorf("%s: x holds %q, want %q", verb, got, "1*")
			}
			x.stop()
			x.resetState()
			c.issue(x, "x")
			x.start()
			if _, err := x.node.Join(t.Context(), []string{b.addr.String()}); (err == nil) != (verb == VerbEvict) {
				t.Errorf("%s: issued again, x joins: %v", verb, err)
			}
		})
	}
}
