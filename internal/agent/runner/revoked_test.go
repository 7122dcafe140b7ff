package runner

import (
	"crypto/ed25519"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// Threat K22: the runner checks the client of a queued event again. Only a revocation counts, and not the expiry.
func TestQueuedEventRunsUnlessItsClientWasRevoked(t *testing.T) {
	c, now := newCluster(t, "demo"), today
	j := newEventVerifier(c.trust, "web-1", begunToday, func() time.Time { return now })
	verified, err := j.verifyEvent(c.event(t, c.root, "alice", "event:deploy", nil, today), nil, withTags(nil))
	check(t, err)
	queued := (&Runner{publicIdentity: new(homedir.PublicIdentity)}).toHandlerEvent(verified)
	token := verified.Token
	now = token.NotAfter.Add(time.Hour)
	for what, test := range map[string]struct {
		name   pki.Name
		key    ed25519.PublicKey
		before time.Time
		want   error
	}{
		"its name":                   {"alice", nil, today, pki.ErrRevoked},
		"its key under another name": {"mallory", token.Key, today, pki.ErrRevoked},
		"its token":                  {rpcauth.TokenName(token.IDText()), nil, today, pki.ErrRevoked},
		"a former client":            {"alice", nil, token.NotBefore, nil},
		"another client":             {"bob", nil, today, nil},
	} {
		c.trust.SetRevoked(func(_ pki.Kind, name pki.Name, key ed25519.PublicKey, issued time.Time) bool {
			return (name == test.name || key != nil && key.Equal(test.key)) && issued.Before(test.before)
		})
		if err := j.checkClient(queued); !errors.Is(err, test.want) {
			t.Errorf("after the eviction of %s: got %v, want %v", what, err, test.want)
		}
	}
}

// An earlier release has stored an interrupted run without the begin of its token.
func TestRunOfAnEarlierReleaseOutlivesTheEvictionOfAFormerClient(t *testing.T) {
	c := newCluster(t, "demo")
	j := newEventVerifier(c.trust, "web-1", begunToday, begunToday)
	stored := handler.Event{Kind: handler.KindUser, Principal: "ci", Expires: today.Add(rpcauth.MaxEventLife)}
	for age, want := range map[time.Duration]error{24 * time.Hour: nil, 0: pki.ErrRevoked} {
		c.trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, issued time.Time) bool {
			return name == "ci" && issued.Before(today.Add(-age))
		})
		if err := j.checkClient(stored); !errors.Is(err, want) {
			t.Errorf("an eviction %v before the event: got %v, want %v", age, err, want)
		}
	}
}

func TestIssuerThatArrivesWhileTheClockIsBehindIsKept(t *testing.T) {
	issuedAt := time.Now().Add(time.Hour)
	_, rootKey, _ := ed25519.GenerateKey(nil)
	issuerKey, _, _ := ed25519.GenerateKey(nil)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	rootCert, err := pki.NewRoot("demo", rootKey, issuedAt)
	check(err)
	trust, err := pki.ParseBundle(pki.EncodeCertificates([][]byte{rootCert}))
	check(err)
	root, err := pki.NewRootAuthority(rootKey, trust)
	check(err)
	issuer, err := root.Issuer("keeper", issuerKey, issuedAt)
	check(err)
	r := &Runner{
		publicIdentity: &homedir.PublicIdentity{Trust: trust},
		revocations:    secgossip.NewRevocationList(trust, slog.New(slog.DiscardHandler)),
	}
	check(r.addIssuer(&link.Issuer{Certificate: issuer}))
	_, isValidNow := trust.SignerKey(cose.KeyIDOf(issuerKey), time.Now())
	if _, isValidLater := trust.SignerKey(cose.KeyIDOf(issuerKey), issuedAt); isValidNow || !isValidLater {
		t.Errorf("valid now: %t, after the correction: %t; want only the second", isValidNow, isValidLater)
	}
}

// evictClients makes r refuse the events of each client.
func evictClients(r *Runner) {
	r.publicIdentity.Trust.SetRevoked(func(kind pki.Kind, _ pki.Name, _ ed25519.PublicKey, _ time.Time) bool {
		return kind == pki.KindClient
	})
}
