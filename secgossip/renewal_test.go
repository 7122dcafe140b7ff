package secgossip

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/issuer"
	"github.com/secgossip/secgossip/internal/identity/renewal"
	"github.com/secgossip/secgossip/keyring"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/epochs"
)

// lease renews the certificate of a host, as an agent does.
type lease struct {
	renewal.Renewer
	h            *host
	certificate  atomic.Pointer[tls.Certificate]
	credential   atomic.Pointer[[]byte]
	renewalCount atomic.Int32

	stop       context.CancelFunc
	goroutines sync.WaitGroup
}

// lease issues a certificate with the given lifetime to a host. If the host is a keeper, it signs renewals
// with by.
func (c *cluster) lease(h *host, life time.Duration, by *issuer.Issuer) *lease {
	c.t.Helper()
	l := &lease{h: h}
	former := must(c.root.Trust().ReadVerified(h.identity.Credential))(c.t)
	issued := must(c.root.Node(pki.NodeRequest{
		Name: pki.Name(h.name), SigningKey: h.identity.Signing.Public().(ed25519.PublicKey), AgreementKey: h.identity.Agreement.Public(),
		Roles: former.Roles, Life: life,
	}, time.Now()))(c.t)
	l.take(issued.Chain, issued.Credential)
	h.identity.Certificate = func() (*tls.Certificate, error) { return l.certificate.Load(), nil }
	h.settings = func(config *Config) {
		config.Identity.Credential = *l.credential.Load()
		config.Profile, config.StateDir = ProfileInternet, "" // the cheapest settings for hours of virtual time
		if former.HasRole(pki.RoleKeeper) {
			config.Renew = func(request []byte) ([]byte, error) {
				answer, err := by.Renew(request)
				if err != nil {
					return nil, err
				}
				return answer.Append(nil)
			}
		}
	}
	l.Renewer = renewal.Renewer{
		Trust: c.trust(), SigningKey: h.identity.Signing, CurrentCredential: func() []byte { return *l.credential.Load() },
		Use: l.use, Logger: c.logger.With("at", h.name),
	}
	return l
}

func (l *lease) take(chain [][]byte, credential []byte) {
	l.certificate.Store(&tls.Certificate{Certificate: chain, PrivateKey: l.h.identity.Signing})
	l.credential.Store(&credential)
}

func (l *lease) use(_ context.Context, certificate, credential []byte) error {
	certs, err := pki.ParseCertificates(certificate)
	if err != nil {
		return err
	}
	var chain [][]byte
	for _, cert := range certs {
		chain = append(chain, cert.Raw)
	}
	l.take(chain, credential)
	l.renewalCount.Add(1)
	if l.h.node == nil {
		return nil
	}
	return l.h.node.Renew(credential)
}

// start starts the host and its renewal loop.
func (l *lease) start() *host {
	l.h.start()
	l.Ask, l.Trust = l.h.node.AskKeeper, l.h.node.config.Trust
	ctx, stop := context.WithCancel(l.h.c.t.Context())
	l.stop = stop
	l.goroutines.Go(func() { l.Run(ctx) })
	return l.h
}

func (l *lease) end() {
	l.stop()
	l.goroutines.Wait()
}

// Five hosts run for 45 minutes with five-minute certificates, while events are fired. One host is down for
// three certificate lifetimes. Renewal must need no operator, cause no false failure and lose no event.
func TestHostsOutliveTheirCertificates(t *testing.T) {
	skipIfShort(t)
	inBubble(t, func(t *testing.T, c *cluster) {
		by := issuer.New(c.root, filepath.Join(t.TempDir(), "invitations"), time.Now)
		var leases []*lease
		for _, name := range []string{"a", "b", "d", "e", "f"} {
			leases = append(leases, c.lease(c.host(name), pki.MinLife, by))
		}
		a, b, away := leases[0], leases[1], leases[4]
		a.start()
		for _, l := range leases[1:] {
			l.start().join(a.h)
		}
		c.settle()
		alice := c.client("alice", "event:tick")
		fired := alice.fireTicks(b.h, nil, 36, 20*time.Second)

		away.end()
		away.h.crash()
		fired = alice.fireTicks(a.h, fired, 50, 20*time.Second)

		// The expired host asks a member that is not a keeper.
		config := away.h.config()
		away.Ask = func(ctx context.Context, request []byte) ([]byte, error) {
			return AskToReturn(ctx, config, []string{b.h.addr.String()}, request)
		}
		if !away.RenewWhile(t.Context(), away.IsDue) {
			t.Fatal("it gets no certificate")
		}
		config.Keyring.Keyring().Destroy()
		away.start().join(b.h)
		fired = alice.fireTicks(b.h, fired, 50, 20*time.Second)
		c.settle()

		renewals := 0
		for _, l := range leases {
			renewals += int(l.renewalCount.Load())
			l.h.wantMember("at the end")
			if got := l.h.statuses(); got != "a alive, b alive, d alive, e alive, f alive" {
				t.Errorf("%s sees %s", l.h.name, got)
			}
			failed := slices.DeleteFunc(l.h.observations.memberEvents(), func(event string) bool {
				return !strings.HasPrefix(event, "member-failed") && !strings.HasPrefix(event, "member-leave")
			})
			if l != away && !slices.Equal(failed, []string{"member-failed f"}) {
				t.Errorf("%s saw %v", l.h.name, failed)
			}
			if heard := l.h.observations.names(); l != away && !slices.Equal(heard, fired) {
				t.Errorf("%s received %d events of %d", l.h.name, len(heard), len(fired))
			}
			l.end()
		}
		if renewals < 50 {
			t.Errorf("%d renewals", renewals)
		}
	})
}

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
