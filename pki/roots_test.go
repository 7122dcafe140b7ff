package pki

import (
	"bytes"
	cryptorand "crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
)

// succession is a cluster during a root key replacement, with the certificates of each step.
type succession struct {
	*cluster
	nextRoot         *Authority // new root CA
	link, selfSigned []byte
	reissuedIssuer   []byte // issuer certificate from the new root key
	retirement       []byte
}

// newSuccession returns a cluster whose trust store has all steps of a root key replacement except the
// retirement.
func newSuccession(t testing.TB) *succession {
	t.Helper()
	s := &succession{cluster: newCluster(t, "prod", seedRoot)}
	must := func(raw []byte, err error) []byte {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	certs, err := s.root.Successor(testKey(seedOther), testNow)
	if err != nil {
		t.Fatal(err)
	}
	s.link, s.selfSigned = certs[0], certs[1]
	s.addCertificates(t, s.trust, s.issuerDER, s.link, s.selfSigned)
	if s.nextRoot, err = NewRootAuthority(testKey(seedOther), s.trust); err != nil {
		t.Fatal(err)
	}
	s.reissuedIssuer = must(s.nextRoot.Reissue(mustParse(t, s.issuerDER), testNow))
	s.addCertificates(t, s.trust, s.reissuedIssuer)
	s.retirement = must(s.nextRoot.Retire(testNow.Add(time.Hour)))
	return s
}

func (s *succession) addCertificates(t testing.TB, trust *Trust, certs ...[]byte) {
	t.Helper()
	for i, raw := range certs {
		if added, err := trust.AddIssuer(raw, testNow); err != nil || !added {
			t.Fatalf("certificate %d: got %v, %v", i, added, err)
		}
	}
}

// newOutdatedTrust returns the trust store of a host that missed the whole replacement.
func (s *succession) newOutdatedTrust(t testing.TB) *Trust {
	t.Helper()
	trust, err := ParseBundle(EncodeCertificates([][]byte{s.rootDER}))
	if err != nil {
		t.Fatal(err)
	}
	return trust
}

// Threat K18: a keeper can get only its own issuer signed by the new root key.
func TestIssuerIsReissuedForItsKeeper(t *testing.T) {
	s := newSuccession(t)
	issuer := mustParse(t, s.issuerDER)
	id, keeper := cose.KeyID(issuer.SubjectKeyId), Name(issuer.Subject.CommonName)
	if s.trust.IssuerToReissue(keeper, id) != nil {
		t.Error("an issuer that the new root has signed is to be signed again")
	}
	trust := s.newOutdatedTrust(t)
	s.addCertificates(t, trust, s.issuerDER, s.link, s.selfSigned)
	if trust.IssuerToReissue(keeper, id) == nil {
		t.Error("the issuer of a keeper is not to be signed")
	}
	if trust.IssuerToReissue("web-9", id) != nil {
		t.Error("a member has the issuer of another signed")
	}
}

func TestNewSignaturesOfReplacedRootAreRefused(t *testing.T) {
	s := newSuccession(t)
	later := testNow.Add(2 * time.Hour)
	known, unknown := mustNode(t, s.root), nodeRequest()
	unknown.Name, unknown.SigningKey = "web-9", publicOf(testKey(seedSpare))
	forged, err := s.root.Node(unknown, testNow) // backdated, as an attacker with the key would do
	backdated := mustIssue(t, forged, err)
	if _, err := s.trust.VerifyCredential(known.Credential, testNow); err != nil {
		t.Fatal(err)
	}
	check := func(when string, issued *Issued, want error) {
		t.Helper()
		if _, err := s.trust.VerifyCredential(issued.Credential, later); !errors.Is(err, want) {
			t.Errorf("%s: credential: got %v, want %v", when, err, want)
		}
		if _, err := s.trust.VerifyChain(mustParseAll(t, issued.Chain), later, KindNode); !errors.Is(err, want) {
			t.Errorf("%s: certificate: got %v, want %v", when, err, want)
		}
	}
	rogue, err := s.root.Issuer("keeper-9", publicOf(testKey(seedSpare)), testNow)
	if err != nil {
		t.Fatal(err)
	}
	s.addCertificates(t, s.trust, s.retirement)
	check("known before", known, nil)
	check("not known before", backdated, ErrRootReplaced)
	check("not known before, as others see it", backdated, ErrSignerRevoked)
	check("by an issuer", mustNode(t, s.issuer), nil)
	if added, err := s.trust.AddIssuer(rogue, later); added || !errors.Is(err, ErrForeign) {
		t.Errorf("another issuer of the old root: got %v, %v", added, err)
	}
	if _, err := s.root.Node(nodeRequest(), later); !errors.Is(err, ErrRootReplaced) {
		t.Errorf("the old root signs: got %v", err)
	}
	if _, err := NewRootAuthority(testKey(seedRoot), s.trust); !errors.Is(err, ErrRootReplaced) {
		t.Errorf("the old root's key: got %v", err)
	}
}

// Threat K18: only the current root key can name a successor, and only that successor can retire it.
func TestOnlyRootsReplaceRoots(t *testing.T) {
	s := newSuccession(t)
	root := subject{"prod", classRoot, "prod"}
	sign := func(by *Authority, key byte) []byte {
		t.Helper()
		raw, err := by.signCertificate(root, publicOf(testKey(key)), testNow.Add(-Backdate), testNow.Add(day), nil)
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	// forged returns a root certificate that names signer as its authority, but is signed with key.
	forged := func(key byte, signer, subjectKey byte) []byte {
		t.Helper()
		id := cose.KeyIDOf(publicOf(testKey(signer)))
		template := root.template(publicOf(testKey(subjectKey)), id[:], testNow.Add(-Backdate), testNow.Add(day))
		raw, err := x509.CreateCertificate(cryptorand.Reader, template, template, publicOf(testKey(subjectKey)), testKey(key))
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	if _, err := s.issuer.Successor(testKey(seedSpare), testNow); err == nil {
		t.Error("an issuer names a successor")
	}
	if _, err := s.issuer.Retire(testNow); err == nil {
		t.Error("an issuer retires a root")
	}
	for name, raw := range map[string][]byte{
		"a successor by an issuer":                 sign(s.issuer, seedSpare),
		"a successor by a node that says the root": forged(seedNode, seedRoot, seedSpare),
		"a retirement by a node":                   forged(seedNode, seedOther, seedRoot),
		"a root that signs itself":                 newCluster(t, "prod", seedSpare).rootDER,
		"a successor of another cluster's root":    mustSuccessor(t, newCluster(t, "prod", seedSpare), seedNode)[0],
		"a successor of the successor":             sign(s.nextRoot, seedSpare),
		"one in a cluster of another name":         mustSuccessor(t, newCluster(t, "other", seedRoot), seedSpare)[0],
	} {
		trust := s.newOutdatedTrust(t)
		s.addCertificates(t, trust, s.link, s.selfSigned)
		before := trust.Bundle()
		if added, err := trust.AddIssuer(raw, testNow); added || err == nil || !bytes.Equal(trust.Bundle(), before) {
			t.Errorf("%s: got %v, %v", name, added, err)
		}
	}
}

func mustSuccessor(t testing.TB, c *cluster, key byte) [][]byte {
	t.Helper()
	certs, err := c.root.Successor(testKey(key), testNow)
	if err != nil {
		t.Fatal(err)
	}
	return certs
}

// Threat K18: a root key may sign only its successor and its predecessor. Otherwise brief access to the
// newest root key could make the first root key trusted again.
func TestRootThatWasReplacedDoesNotComeBack(t *testing.T) {
	s := newSuccession(t)
	s.addCertificates(t, s.trust, s.retirement)
	s.addCertificates(t, s.trust, mustSuccessor(t, &cluster{root: s.nextRoot}, seedSpare)...)
	last, err := NewRootAuthority(testKey(seedSpare), s.trust)
	if err != nil {
		t.Fatal(err)
	}
	retired, err := last.Retire(testNow.Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	s.addCertificates(t, s.trust, retired)
	before := s.trust.Bundle()
	again, err := last.signCertificate(last.subject, publicOf(testKey(seedRoot)), testNow.Add(-Backdate), testNow.Add(day), nil)
	if err != nil {
		t.Fatal(err)
	}
	if added, err := s.trust.AddIssuer(again, testNow); added || !errors.Is(err, ErrProfile) || !bytes.Equal(s.trust.Bundle(), before) {
		t.Errorf("the first root as the successor of the last: got %v, %v", added, err)
	}
}

// If two replacements start at once, all hosts choose the same successor in any order of arrival. After the
// retirement, the old key cannot name another successor.
func TestLaterOfTwoSuccessorsWins(t *testing.T) {
	s := newSuccession(t)
	other, err := s.root.Successor(testKey(seedSpare), testNow.Add(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	one, two := s.newOutdatedTrust(t), s.newOutdatedTrust(t)
	for _, raw := range [][]byte{s.link, s.selfSigned, other[0], other[1]} {
		_, _ = one.AddIssuer(raw, testNow)
	}
	for _, raw := range [][]byte{other[0], other[1], s.link, s.selfSigned} {
		_, _ = two.AddIssuer(raw, testNow)
	}
	want := cose.KeyIDOf(publicOf(testKey(seedSpare)))
	for i, trust := range []*Trust{one, two} {
		if got, _ := trust.NewestRoot(); got != want || !bytes.Equal(trust.Bundle(), one.Bundle()) {
			t.Errorf("host %d takes %s, want %s", i+1, got, want)
		}
	}
	s.addCertificates(t, s.trust, s.retirement)
	if added, err := s.trust.AddIssuer(other[0], testNow); added || !errors.Is(err, ErrRootReplaced) {
		t.Errorf("afterwards: got %v, %v", added, err)
	}
}

// A root key that named a successor while its clock was ahead can name another successor now.
func TestSuccessorOfAWrongClockIsReplaced(t *testing.T) {
	for _, ahead := range []time.Duration{0, 365 * 24 * time.Hour} {
		c := newCluster(t, "prod", seedRoot)
		certs, err := c.root.Successor(testKey(seedOther), testNow.Add(ahead))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.trust.AddIssuer(certs[0], testNow); err != nil {
			t.Fatal(err)
		}
		link := mustSuccessor(t, c, seedSpare)[0]
		if added, err := c.trust.AddIssuer(link, testNow); err != nil || !added {
			t.Errorf("%v ahead: the next successor: got %v, %v", ahead, added, err)
		}
		if id, _ := c.trust.NewestRoot(); id != cose.KeyIDOf(publicOf(testKey(seedSpare))) {
			t.Errorf("%v ahead: the former successor still counts", ahead)
		}
	}
}

// A host that knows only the first root reaches the current root from the chain that a member presents.
func TestOutdatedHostFollowsRootReplacements(t *testing.T) {
	s := newSuccession(t)
	s.addCertificates(t, s.trust, s.retirement)
	s.addCertificates(t, s.trust, mustSuccessor(t, &cluster{root: s.nextRoot}, seedSpare)...)
	last, err := NewRootAuthority(testKey(seedSpare), s.trust)
	if err != nil {
		t.Fatal(err)
	}
	again, err := last.Reissue(mustParse(t, s.reissuedIssuer), testNow)
	if err != nil {
		t.Fatal(err)
	}
	s.addCertificates(t, s.trust, again)
	retired, err := last.Retire(testNow)
	if err != nil {
		t.Fatal(err)
	}
	s.addCertificates(t, s.trust, retired)

	away, own := s.newOutdatedTrust(t), mustNode(t, s.issuer)
	s.addCertificates(t, away, s.issuerDER) // the issuer certificate from the first root key
	if _, err := away.VerifyCredential(own.Credential, testNow); err != nil {
		t.Fatal(err)
	}
	shown := presentedChain(t, s.trust, own)
	if id, err := away.VerifyChain(shown, testNow, KindNode); err != nil || id.Name != "web-1" {
		t.Fatalf("what a member shows: got %+v, %v", id, err)
	}
	if !bytes.Equal(away.Bundle(), s.trust.Bundle()) || away.Cluster() != s.trust.Cluster() {
		t.Error("the two trust others")
	}
	// The outdated host presents the issuer certificate from the first root key.
	if _, err := s.trust.VerifyChain(mustParseAll(t, [][]byte{own.Chain[0], s.issuerDER}), testNow, KindNode); err != nil {
		t.Errorf("what it shows: %v", err)
	}
	// The bundle restores the same roots, even if its certificates are in another order.
	certs := mustParseCertificates(t, s.trust.Bundle())
	for range 20 {
		tail := certs[1:]
		rand.Shuffle(len(tail), func(i, j int) { tail[i], tail[j] = tail[j], tail[i] })
		trust, err := ParseBundle(EncodeCertificates(rawOf(certs)))
		if err != nil || !bytes.Equal(trust.Bundle(), s.trust.Bundle()) || trust.Cluster() != s.trust.Cluster() {
			t.Fatalf("the bundle reads as another: %v", err)
		}
	}
}

func mustParseCertificates(t testing.TB, text []byte) []*x509.Certificate {
	t.Helper()
	certs, err := ParseCertificates(text)
	if err != nil {
		t.Fatal(err)
	}
	return certs
}

func rawOf(certs []*x509.Certificate) (all [][]byte) {
	for _, cert := range certs {
		all = append(all, cert.Raw)
	}
	return all
}

// presentedChain returns the chain that a host presents in TLS.
func presentedChain(t testing.TB, trust *Trust, own *Issued) []*x509.Certificate {
	t.Helper()
	shown, err := trust.Presented(func() (*tls.Certificate, error) { return &tls.Certificate{Certificate: own.Chain}, nil })()
	if err != nil {
		t.Fatal(err)
	}
	return mustParseAll(t, shown.Certificate)
}

// While both root keys are trusted, hosts present the chain of the old root key, which all peers can verify.
func TestOldChainIsPresentedUntilRootIsReplaced(t *testing.T) {
	s := newSuccession(t)
	own := mustNode(t, s.issuer)
	own.Chain = s.trust.Rechained(own.Chain)
	if !bytes.Equal(own.Chain[1], s.reissuedIssuer) || !s.trust.ReadyToReplace(mustParseAll(t, own.Chain), testNow) {
		t.Fatal("a host that has both roots is not ready")
	}
	if s.trust.ReadyToReplace(mustParseAll(t, mustNode(t, s.root).Chain), testNow) {
		t.Error("one that the old root has signed is ready")
	}
	shown := presentedChain(t, s.trust, own)
	if len(shown) != 2 || !bytes.Equal(shown[1].Raw, s.issuerDER) {
		t.Errorf("%d certificates are shown, or another issuer", len(shown))
	}
	if _, err := s.newOutdatedTrust(t).VerifyChain(shown, testNow, KindNode); err != nil {
		t.Errorf("who knows the old root alone: %v", err)
	}
}

// An attacker with the root key can name any number of successors. Hosts limit the roots that they store and
// examine.
func TestRootsAreBounded(t *testing.T) {
	c := newCluster(t, "prod", seedRoot)
	last, err := c.root, error(nil)
	for key := byte(100); err == nil && len(c.trust.rootsNow().list) <= maxRoots; key++ {
		certs := mustSuccessor(t, &cluster{root: last}, key)
		if _, err = c.trust.AddIssuer(certs[0], testNow); err != nil {
			break
		}
		if _, err := c.trust.AddIssuer(certs[1], testNow); err != nil {
			t.Fatal(err)
		}
		if last, err = NewRootAuthority(testKey(key), c.trust); err != nil {
			t.Fatal(err)
		}
		retired, err := last.Retire(testNow)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.trust.AddIssuer(retired, testNow); err != nil {
			t.Fatal(err)
		}
	}
	if got := len(c.trust.rootsNow().list); err == nil || got != maxRoots {
		t.Errorf("got %d roots, %v, want %d and an error", got, err, maxRoots)
	}

	own := mustNode(t, last)
	for _, test := range []struct {
		roots int
		want  error
	}{{maxRootChainLength, nil}, {maxRootChainLength + 1, ErrProfile}} {
		shown := mustParseAll(t, own.Chain)
		for i := range test.roots { // certificates of the first root, which was replaced
			again, err := NewRoot("prod", testKey(seedRoot), testNow.Add(time.Duration(i)*time.Second))
			if err != nil {
				t.Fatal(err)
			}
			shown = append(shown, mustParse(t, again))
		}
		if _, err := c.trust.VerifyChain(shown, testNow, KindNode); !errors.Is(err, test.want) {
			t.Errorf("a chain with %d roots: got %v, want %v", test.roots, err, test.want)
		}
	}
}

func TestExpiredSuccessorIsRefused(t *testing.T) {
	c := newCluster(t, "prod", seedRoot)
	ended, err := c.root.signCertificate(subject{"prod", classRoot, "prod"}, publicOf(testKey(seedOther)), testNow.Add(-2*day), testNow.Add(-day), nil)
	if err != nil {
		t.Fatal(err)
	}
	if added, err := c.trust.AddIssuer(ended, testNow); added || !errors.Is(err, ErrExpired) || len(c.trust.rootsNow().list) != 1 {
		t.Errorf("got %v, %v, want %v", added, err, ErrExpired)
	}
}

// After a replacement, key ids select a stored issuer before any signature is verified. A peer chooses their length.
func TestKeyIDOfAnotherLengthIsRefusedAfterAReplacement(t *testing.T) {
	s := newSuccession(t)
	s.addCertificates(t, s.trust, s.retirement)
	key := testKey(seedSpare)
	for _, length := range []int{0, 1, 15, 17, 20} {
		id := bytes.Repeat([]byte{1}, length)
		template := &x509.Certificate{SubjectKeyId: id, AuthorityKeyId: id, NotAfter: testNow.Add(time.Hour)}
		raw, err := x509.CreateCertificate(cryptorand.Reader, template, template, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		if added, err := s.trust.AddIssuer(raw, testNow); added || err == nil {
			t.Errorf("issuer with an id of %d bytes: got %t, %v, want an error", length, added, err)
		}
		chain := mustParseAll(t, [][]byte{raw, s.issuerDER})
		if _, err := s.trust.VerifyChain(chain, testNow, KindClient); err == nil {
			t.Errorf("chain with an id of %d bytes: got no error", length)
		}
	}
}
