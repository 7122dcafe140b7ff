package pki

import (
	"crypto/rand"
	"crypto/x509"
	"errors"
	"testing"
	"time"
)

// A renewal keeps the name, keys, lifetime and NotBefore, so that a revocation also applies to the renewal.
// This also holds if the renewing keeper is newer than the identity.
func TestRenewedIdentityKeepsItsBegin(t *testing.T) {
	c := newCluster(t, "prod", seedRoot)
	request := nodeRequest()
	request.Life = time.Hour
	issued, err := c.root.Node(request, testNow)
	last, now := mustIssue(t, issued, err), testNow
	for round := range 3 {
		former, err := c.trust.VerifyCredential(last.Credential, now)
		if err != nil {
			t.Fatal(err)
		}
		now = now.Add(40 * time.Minute)
		raw, err := c.root.Issuer("keeper-2", publicOf(testKey(seedSpare+byte(round))), now)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.trust.AddIssuer(raw, now); err != nil {
			t.Fatal(err)
		}
		by, err := NewAuthority(mustParse(t, raw), testKey(seedSpare+byte(round)), c.trust)
		if err != nil {
			t.Fatal(err)
		}
		renewed, err := by.RenewNode(former, now)
		last = mustIssue(t, renewed, err)
		got, err := c.trust.VerifyCredential(last.Credential, now)
		if err != nil {
			t.Fatal(err)
		}
		chain := mustParseAll(t, last.Chain)
		if _, err := c.trust.VerifyChain(chain, now, KindNode); err != nil {
			t.Error(err)
		}
		want := Term{now, time.Hour}
		if got.Term() != want || TermOf(chain[0]) != want {
			t.Errorf("round %d: got %v and %v, want %v", round, got.Term(), TermOf(chain[0]), want)
		}
		if !got.NotBefore.Equal(former.NotBefore) || !chain[0].NotBefore.Equal(former.NotBefore) || !got.SigningKey.Equal(former.SigningKey) ||
			got.AgreementKey != former.AgreementKey || !got.HasRole(RoleKeeper) || got.Name != "web-1" {
			t.Errorf("round %d: got %+v, want as %+v", round, got, former)
		}
	}
}

// Identities of the first release have random ids.
func TestTermOfAnOldIdentityIsItsWholeLife(t *testing.T) {
	begin := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	end := begin.Add(Backdate + ClientLife)
	want := Term{begin.Add(Backdate), ClientLife}
	var id [16]byte
	for range 100_000 {
		rand.Read(id[:])
		if got := termOf(id[:], begin, end); got != want {
			t.Fatalf("%x: got %v, want %v", id, got, want)
		}
	}
	id[0] = termIDPrefix
	if got := termOf(id[:], begin, end); got != want {
		t.Errorf("%x: got %v, want %v", id, got, want)
	}
}

func TestRenewalIsDueBetweenHalfAndTwoThirdsOfTheLife(t *testing.T) {
	term := Term{time.Unix(0, 0), 30 * time.Hour}
	for chance, want := range map[float64]time.Duration{0: 15 * time.Hour, 0.5: 17*time.Hour + 30*time.Minute, 1: 20 * time.Hour} {
		if got := term.RenewAt(chance).Sub(term.Signed); got != want {
			t.Errorf("%v: after %v, want %v", chance, got, want)
		}
	}
}

// In the last weeks of an issuer, its identities expire with it. They are still renewed in time, because
// another issuer may exist by then.
func TestIdentityThatWasCutIsRenewedBeforeItsEnd(t *testing.T) {
	c := newCluster(t, "prod", seedRoot)
	raw, err := c.root.Issuer("keeper-2", publicOf(testKey(seedSpare)), testNow)
	if err != nil {
		t.Fatal(err)
	}
	by, err := NewAuthority(mustParse(t, raw), testKey(seedSpare), c.trust)
	if err != nil {
		t.Fatal(err)
	}
	request, now := nodeRequest(), testNow.Add(IssuerLife-10*24*time.Hour)
	request.Life = 30 * 24 * time.Hour
	issued, err := by.Node(request, now)
	own, err := c.trust.ReadVerified(mustIssue(t, issued, err).Credential)
	if err != nil {
		t.Fatal(err)
	}
	if at := own.Term().Until(own.NotAfter).RenewAt(1); !at.After(now) || own.NotAfter.Sub(at) < 3*24*time.Hour {
		t.Errorf("signed at %s until %s, it is renewed at %s", now, own.NotAfter, at)
	}
}

func TestIdentityIsOverdueInLastThirdOfItsLife(t *testing.T) {
	for _, life := range []time.Duration{MinLife, 30 * day, IssuerLife} {
		term := Term{testNow, life}
		end := testNow.Add(life)
		if last := term.RenewAt(1); term.Overdue(end, last) || !term.Overdue(end, last.Add(life/50)) || !term.Overdue(end, end.Add(day)) {
			t.Errorf("of %v: %t at the last moment to renew, %t soon after", life, term.Overdue(end, last), term.Overdue(end, last.Add(life/50)))
		}
	}
}

// A keeper gets its certificates for all years at once, because the root key is offline. Its earlier
// identities stay valid, and new identities are rarely cut short.
func TestIssuerSignsForAsLongAsTheRootLives(t *testing.T) {
	c := newCluster(t, "prod", seedRoot)
	issued, err := c.issuer.Client(ClientRequest{Name: "alice", SigningKey: publicOf(testKey(seedClient))}, testNow)
	first := mustIssue(t, issued, err)
	former := mustParse(t, c.issuerDER)
	if _, err := c.issuer.IssuerYears(former, testNow); err == nil {
		t.Error("an issuer has renewed itself")
	}
	for _, late := range []time.Duration{0, 3*IssuerLife + 100*day} {
		raw, err := c.root.IssuerYears(former, testNow.Add(late))
		if err != nil {
			t.Fatal(err)
		}
		certs := mustParseAll(t, raw)
		if last := certs[len(certs)-1].NotAfter; !last.Equal(c.root.Certificate(testNow).NotAfter) || len(certs) > maxCertificates {
			t.Errorf("%d certificates until %s", len(certs), last)
		}
		by, err := NewIssuer(certs, testKey(seedIssuer), c.trust)
		if err != nil {
			t.Fatal(err)
		}
		end := certs[len(certs)-1].NotAfter
		for now := testNow.Add(late); now.Before(end.Add(-ClientLife)); now = now.Add(30 * day) {
			used := by.Certificate(now)
			if used.NotAfter.Sub(now) > IssuerLife*3/2 || !used.NotBefore.Equal(former.NotBefore) {
				t.Errorf("%s: the issuer shows one from %s until %s", now, used.NotBefore, used.NotAfter)
			}
			if TermOf(used).Overdue(used.NotAfter, now) && end.Sub(now) > IssuerLife/2 {
				t.Errorf("%s: overdue", now)
			}
			issued, err := by.RenewClient(mustParseAll(t, first.Chain)[0], now)
			chain := mustParseAll(t, mustIssue(t, issued, err).Chain)
			// Simulate a node of the first release that receives the issuer certificate for the first time.
			if _, err := c.trust.AddIssuer(chain[1].Raw, now); err != nil {
				t.Fatal(err)
			}
			if _, err := c.trust.VerifyCredential(issued.Credential, now); err != nil {
				t.Errorf("%s: %v", now, err)
			}
			if id, err := c.trust.VerifyChain(chain, now, KindClient); err != nil || id.Name != "alice" || chain[0].NotAfter.Sub(now) != ClientLife {
				t.Errorf("%s: got %v until %s (%v)", now, id, chain[0].NotAfter, err)
			}
			if _, err := c.trust.VerifyFormer(first.Credential, testNow.Add(day)); err != nil {
				t.Errorf("%s: what it has signed before: %v", now, err)
			}
		}
	}
}

func TestIssuerHasOneKeyAndName(t *testing.T) {
	c := newCluster(t, "prod", seedRoot)
	other, err := c.root.Issuer("keeper-2", publicOf(testKey(seedIssuer)), testNow)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := NewIssuer([]*x509.Certificate{mustParse(t, c.issuerDER), mustParse(t, other)}, testKey(seedIssuer), c.trust); !errors.Is(err, ErrMismatch) {
		t.Errorf("got %v", err)
	}
	if _, err := NewIssuer(nil, testKey(seedIssuer), c.trust); err == nil {
		t.Error("an authority without a certificate")
	}
}
