package secgossip

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/issuer"
	"github.com/secgossip/secgossip/internal/identity/renewal"
	"github.com/secgossip/secgossip/pki"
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
		if !away.RenewWithRetries(t.Context()) {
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
