package secgossip

import (
	"crypto/ed25519"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// In these tests an attacker has the issuing key of keeper k, which a trust list has ended, and the keys of the listed
// host x. An administrator who leaves may have these keys.

// afterTrustList returns a cluster whose trust list names a, b, x and y. Keeper a has renewed its own certificate.
func (c *cluster) afterTrustList() *theft {
	s := c.steal()
	for _, h := range []*host{s.k, s.node, s.keeper} {
		h.crash()
	}
	s.recoverFrom(s.a, Theft{Name: "k", Since: s.safeUntil})
	time.Sleep(10 * time.Second)
	s.a.issuedIdentity = s.renewAtA(s.a)
	must(0, s.a.node.Renew(s.a.issuedIdentity.Credential))(c.t)
	time.Sleep(10 * time.Second)
	return s
}

// renewAtA returns the identity that keeper a issues for the credential of a host, with the state of a's node.
func (s *theft) renewAtA(h *host) *pki.Issued {
	trust, issuer := s.a.node.config.Trust, s.issuers["a"]
	by := must(pki.NewAuthority(issuer.Certificate(time.Now()), issuer.Signer(), trust))(s.t)
	by.BindNode(s.a.identity.Signing.Public().(ed25519.PublicKey))
	return must(by.RenewNode(must(trust.ReadVerified(h.identity.Credential))(s.t), time.Now()))(s.t)
}

// forgeKeeperX returns an identity for the keys of x with the role keeper, signed with the ended key.
func (s *theft) forgeKeeperX(at time.Time) *pki.Issued {
	return must(s.issuers["k"].Node(pki.NodeRequest{
		Name: "x", SigningKey: s.x.identity.Signing.Public().(ed25519.PublicKey),
		AgreementKey: s.x.identity.Agreement.Public(), Roles: []pki.Role{pki.RoleKeeper},
	}, at))(s.t)
}

// wantNoBanByX checks that b and y ignore a ban of keeper a that x has signed.
func (s *theft) wantNoBanByX() {
	s.t.Helper()
	ban := evictionOf(s.a, 0)
	ban.Verb, ban.IssuedBefore = wire.VerbBan, wire.Forever
	for _, h := range []*host{s.b, s.y} {
		if h.node.revocations.Learn(s.signRevocation(s.x, ban)); h.isRevoked(s.a) {
			s.t.Errorf("%s accepts a ban of keeper a by x, want no ban", h.name)
		}
	}
}

func TestEvictedListedHostStaysOutWithANewCertificateOfAnEndedKey(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.afterTrustList()
		s.a.revoke(VerbEvict, "x")
		time.Sleep(15 * time.Second)
		s.x.stop()
		c.issuedBy(s.issuers["k"], s.x)
		s.x.resetState()
		s.x.start().wantRefused("with a new certificate from the ended key", s.a, s.b, s.y)
		if s.x.fingerprint() == s.a.fingerprint() {
			t.Errorf("x has the gossip key %s, want an earlier key", s.x.fingerprint())
		}
	})
}

func TestListedHostWithAForgedRoleHasNoRightOfAKeeper(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.afterTrustList()
		s.x.stop()
		s.x.setCertificate(s.forgeKeeperX(s.safeUntil))
		s.x.start().join(s.a)
		time.Sleep(10 * time.Second)
		s.wantHonestAlive("with a forged role", s.a)
		s.wantNoBanByX()
		if wanted := learn(s.b, s.announce(s.x, 99, time.Now()).install); len(wanted) > 0 {
			t.Error("b wants a gossip key of x, want none")
		}
		if _, silent := s.a.node.AskEnrollments(t.Context(), [32]byte{}); slices.Contains(silent, "x") {
			t.Errorf("a has asked %q for their enrollments, want only keepers", silent)
		}
	})
}

func TestRenewalDoesNotMakeAForgedRoleOrTimeCount(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.afterTrustList()
		s.x.identity.Credential = s.forgeKeeperX(time.Now().Add(pki.Backdate)).Credential
		renewed := s.renewAtA(s.x)
		s.x.identity.Credential = renewed.Credential
		s.wantNoBanByX()
		s.a.revoke(VerbEvict, "x")
		time.Sleep(15 * time.Second)
		s.x.stop()
		s.x.setCertificate(renewed)
		s.x.resetState()
		s.x.start().wantRefused("with the renewed certificate", s.a, s.b, s.y)
	})
}

// A corrected list names the second x, and the eviction of the first x stays in force.
func TestHostThatWasEnrolledAgainStaysWhenItsKeeperRetires(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		s := c.afterTrustList()
		s.a.revoke(VerbEvict, "x")
		s.x.stop()
		time.Sleep(15 * time.Second)
		again := c.host("again")
		again.name, again.identity.Name = "x", "x"
		c.issuedBy(s.issuers["b"], again)
		again.start().join(s.a)
		time.Sleep(15 * time.Second)
		s.recoverFrom(s.a, Theft{Name: "k", Since: s.safeUntil})
		time.Sleep(15 * time.Second)

		s.b.stop()
		known := ReadSavedState(s.a.state, c.trust(), time.Now())
		retirement, _, err := known.RevokeByRoot(c.root, RevocationRequest{Verb: VerbEvict, Name: "b"}, time.Now())
		s.a.node.revocations.Learn(must(retirement, err)(t))
		time.Sleep(15 * time.Second)
		s.y.stop()
		s.y.resetState() // this host has accepted nothing
		s.y.start().join(s.a)
		time.Sleep(15 * time.Second)
		for _, h := range []*host{s.a, s.y} {
			if !h.isRevoked(s.b) || !h.awaitStatus("x", StatusAlive) {
				t.Errorf("%s sees %s, want b evicted and x alive", h.name, h.statuses())
			}
		}
	})
}
