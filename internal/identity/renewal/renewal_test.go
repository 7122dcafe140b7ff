package renewal

import (
	"context"
	"crypto/ed25519"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// credentialWithLife returns a credential with the lifetime life that expires at now + left.
func credentialWithLife(life, left time.Duration, now time.Time) *pki.Credential {
	return &pki.Credential{NotBefore: now.Add(left - life - pki.Backdate), NotAfter: now.Add(left)}
}

// For any lifetime, the first retry is soon, and many attempts fit into the last third.
func TestRenewalIsTriedOftenEnough(t *testing.T) {
	for _, life := range []time.Duration{pki.MinLife, 10 * time.Minute, 30 * 24 * time.Hour, 365 * 24 * time.Hour} {
		var tries retryState
		now, warned, count := time.Now(), 0, 0
		former := credentialWithLife(life, life/3, now)
		for ; now.Before(former.NotAfter); count++ {
			pause, shouldLog := tries.planRetry(former, now)
			if pause <= 0 || pause > time.Minute || count == 0 && pause > 2*time.Second {
				t.Errorf("life %v: try %d comes after %v", life, count, pause)
			}
			if shouldLog {
				warned++
			}
			now = now.Add(pause)
		}
		if count < 15 || warned != 1 {
			t.Errorf("life %v: %d tries and %d warnings", life, count, warned)
		}
	}
}

// A node with an expired certificate tries every minute. It logs the error at once and then every hour.
func TestExpiredNodeTriesEveryMinute(t *testing.T) {
	var tries retryState
	start := time.Now()
	now, former, logged := start, credentialWithLife(30*24*time.Hour, -time.Hour, start), 0
	for count := 0; now.Before(start.Add(24 * time.Hour)); count++ {
		pause, shouldLog := tries.planRetry(former, now)
		if pause > time.Minute || count == 0 && !shouldLog {
			t.Fatalf("try %d: the next comes after %v; logged: %v", count, pause, shouldLog)
		}
		if shouldLog {
			logged++
		}
		now = now.Add(pause)
	}
	if logged < 20 || logged > 30 {
		t.Errorf("in a day it was logged %d times", logged)
	}
}

// A reload may install a certificate that expires sooner than the previous certificate. Its own lifetime then
// sets the time of the renewal.
func TestCertificateThatAReloadBringsIsRenewedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rootKey, key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), ed25519.NewKeyFromSeed([]byte("the seed of the key of this node"))
		der, err := pki.NewRoot("demo", rootKey, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		trust, err := pki.ParseBundle(pki.EncodeCertificates([][]byte{der}))
		if err != nil {
			t.Fatal(err)
		}
		root, err := pki.NewRootAuthority(rootKey, trust)
		if err != nil {
			t.Fatal(err)
		}
		issue := func(life time.Duration) *[]byte {
			issued, err := root.Node(pki.NodeRequest{Name: "web-1", SigningKey: key.Public().(ed25519.PublicKey), AgreementKey: [32]byte{9}, Life: life}, time.Now())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := trust.VerifyCredential(issued.Credential, time.Now()); err != nil {
				t.Fatal(err)
			}
			return &issued.Credential
		}
		var current atomic.Pointer[[]byte]
		current.Store(issue(30 * 24 * time.Hour))
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		asked := make(chan time.Time, 1)
		r := &Renewer{
			Trust: trust, SigningKey: key, CurrentCredential: func() []byte { return *current.Load() }, Logger: slog.New(slog.DiscardHandler),
			Ask: func(ctx context.Context, _ []byte) ([]byte, error) {
				asked <- time.Now()
				<-ctx.Done()
				return nil, ctx.Err()
			},
		}
		go r.Run(ctx)
		time.Sleep(time.Hour)
		reloaded := time.Now()
		current.Store(issue(time.Hour))
		if after := (<-asked).Sub(reloaded); after < 30*time.Minute || after > 41*time.Minute {
			t.Errorf("a certificate of an hour is renewed after %v, want half to two thirds of that", after)
		}
	})
}
