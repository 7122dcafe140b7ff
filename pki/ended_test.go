package pki

import (
	"crypto/ed25519"
	"errors"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
)

// The times of the tests in this file. The trust list is signed at testNow.
var (
	signerEndsAt = testNow.Add(2 * time.Hour)
	evictedAt    = testNow.Add(3 * time.Hour)
	forgedAt     = testNow.Add(4 * time.Hour)
)

// endedFixture is a cluster whose trust list names web-1. The key that has signed web-1 ends.
type endedFixture struct {
	*trustListFixture
	genuine  *Issued    // identity of web-1 from before the list
	attacker *Authority // has the ended key and the list, but no revocations
	honest   *Authority // a keeper whose key does not end
	names    map[Name]time.Time
	keys     map[string]time.Time
	end      func() // ends the key of the attacker
}

// forEachEnd runs a test for each way in which a signing key ends.
func forEachEnd(t *testing.T, test func(*testing.T, *endedFixture)) {
	ways := []string{"trust list", "retired keeper", "banned keeper", "replaced root", "issuer of a replaced root"}
	for _, how := range ways {
		t.Run(how, func(t *testing.T) { test(t, newEndedFixture(t, how)) })
	}
}

func newEndedFixture(t *testing.T, how string) *endedFixture {
	f := &endedFixture{
		trustListFixture: newTrustListFixture(t), names: map[Name]time.Time{}, keys: map[string]time.Time{},
	}
	f.trust.acceptedIdentities = acceptedSet{}
	f.trust.SetRevoked(func(_ Kind, name Name, key ed25519.PublicKey, issued time.Time) bool {
		return issued.Before(f.names[name]) || issued.Before(f.keys[string(key)])
	})
	cert, key := f.issuerDER, testKey(seedIssuer)
	if how == "replaced root" {
		cert, key = f.rootDER, testKey(seedRoot)
	}
	f.attacker = need(NewAuthority(mustParse(t, cert), key, f.host()))(t)
	f.genuine = f.forge(testNow)
	honest := need(f.root.Issuer("keeper-2", publicOf(testKey(seedSpare)), testNow))(t)
	need(f.trust.AddIssuer(honest, testNow))(t)
	f.honest = need(NewAuthority(mustParse(t, honest), testKey(seedSpare), f.trust))(t)

	list := TrustList{Nodes: f.nodeEntries(), Ended: []ListEntry{{1}}}
	f.end = func() { f.replaceRoot(honest) }
	switch how {
	case "trust list":
		list.Ended, f.end = []ListEntry{ListEntry(f.issuer.KeyID())}, func() {}
	case "retired keeper":
		f.end = func() { f.names["keeper-1"] = signerEndsAt }
	case "banned keeper":
		f.end = func() { f.names["keeper-1"] = time.Unix(maxTime, 0) }
	}
	raw := f.signList(list)
	need(f.trust.AddTrustList(raw))(t)
	need(f.attacker.trust.AddTrustList(raw))(t)
	// A host keeps the issuer of a replaced root key only if it has accepted an identity from that issuer.
	f.trust.acceptedIdentities.addIdentity(acceptedKey{signer: f.issuer.KeyID()}, maxTime, testNow)
	return f
}

func need[T any](value T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

// replaceRoot replaces the root key. The new root key signs only the given issuer again.
func (f *endedFixture) replaceRoot(issuer []byte) {
	t, key := f.t, testKey(seedOther)
	for _, raw := range need(f.root.Successor(key, signerEndsAt))(t) {
		need(f.trust.AddIssuer(raw, signerEndsAt))(t)
	}
	next := need(NewRootAuthority(key, f.trust))(t)
	need(f.trust.AddIssuer(need(next.Reissue(mustParse(t, issuer), signerEndsAt))(t), signerEndsAt))(t)
	need(f.trust.AddIssuer(need(next.Retire(signerEndsAt))(t), signerEndsAt))(t)
}

// forge signs web-1 with the key that ends.
func (f *endedFixture) forge(at time.Time, roles ...Role) *Issued {
	request := nodeRequest()
	request.Roles = roles
	return need(f.attacker.Node(request, at))(f.t)
}

func (f *endedFixture) read(issued *Issued) *Credential {
	return need(f.trust.ReadVerified(issued.Credential))(f.t)
}

// wantMember checks the result of each function that decides whether a node is a member.
func (f *endedFixture) wantMember(what string, issued *Issued, want bool) {
	f.t.Helper()
	chain, c := mustParseAll(f.t, issued.Chain), f.read(issued)
	_, credentialErr := f.trust.VerifyCredential(issued.Credential, forgedAt)
	_, chainErr := f.trust.VerifyChain(chain, forgedAt, KindNode)
	revoked := f.trust.CheckRevoked(c.Kind, c.Name, c.SigningKey, c.NotBefore)
	for check, err := range map[string]error{
		"VerifyCredential": credentialErr, "VerifyChain": chainErr, "CheckMember": f.trust.CheckMember(chain[0]),
		"CheckListed": errors.Join(f.trust.CheckListed(c), revoked),
	} {
		if (err == nil) != want {
			f.t.Errorf("%s, %s: got error %v, want a member: %t", what, check, err, want)
		}
	}
}

func TestListedNodeOutlivesItsSigner(t *testing.T) {
	forEachEnd(t, func(t *testing.T, f *endedFixture) {
		f.end()
		f.wantMember("on a host that has never seen the node", f.genuine, true)
		f.wantMember("after a renewal", need(f.honest.RenewNode(f.read(f.genuine), forgedAt))(t), true)
	})
}

func TestEndedKeyCannotUndoAnEviction(t *testing.T) {
	forEachEnd(t, func(t *testing.T, f *endedFixture) {
		f.end()
		f.names["web-1"] = evictedAt
		f.wantMember("with a time after the eviction", f.forge(forgedAt), false)
		f.wantMember("with a time just after the eviction", f.forge(evictedAt), false)
		if _, err := f.honest.RenewNode(f.read(f.forge(forgedAt)), forgedAt); !errors.Is(err, ErrNotListed) {
			t.Errorf("a renewal: got %v, want ErrNotListed", err)
		}
	})
}

// The attacker chooses a time between the eviction of the node and the end of the signer.
func TestEndedKeyCannotBringBackAnEvictedKey(t *testing.T) {
	forEachEnd(t, func(t *testing.T, f *endedFixture) {
		f.end()
		f.keys[string(f.node.SigningKey)] = testNow.Add(time.Millisecond)
		f.wantMember("with a time before the end of the signer", f.forge(testNow.Add(time.Second)), false)
	})
}

// Before the list, an honest keeper has renewed an identity that the stolen key had dated ahead.
func TestTimeFromBeforeTheListDoesNotOutlastAnEviction(t *testing.T) {
	f := newEndedFixture(t, "trust list")
	early := need(NewAuthority(f.honest.Certificate(testNow), testKey(seedSpare), f.host()))(t)
	renewed := need(early.RenewNode(f.read(f.forge(testNow.Add(Backdate))), testNow))(t)
	f.wantMember("before its eviction", renewed, true)
	f.keys[string(f.node.SigningKey)] = testNow.Add(time.Minute)
	f.wantMember("after its eviction", renewed, false)
}

func TestEndedKeyGivesNoRole(t *testing.T) {
	forEachEnd(t, func(t *testing.T, f *endedFixture) {
		f.end()
		forged := f.forge(testNow, RoleKeeper)
		f.wantMember("with a forged role", forged, true)
		if f.trust.IsKeeper(f.read(forged)) {
			t.Error("got a keeper, want an ordinary node")
		}
	})
}

func TestEndedIssuerOfTheSameNameGivesNoRole(t *testing.T) {
	forEachEnd(t, func(t *testing.T, f *endedFixture) {
		f.end()
		forged := *f.read(f.forge(testNow, RoleKeeper))
		forged.Name = "keeper-1"
		if f.trust.IsKeeper(&forged) {
			t.Error("keeper-1: got a keeper, want none, because its issuing key has ended")
		}
		// A replaced root key must not give the precedence of the root key, even to a real keeper.
		forged.Name = "keeper-2"
		if got, want := f.trust.IsKeeper(&forged), !f.attacker.IsRoot(); got != want {
			t.Errorf("keeper-2, which has an issuing key: got a keeper: %t, want %t", got, want)
		}
	})
}

func TestStoredEvictionDoesNotCountWithAnEndedKey(t *testing.T) {
	f := newEndedFixture(t, "trust list")
	if forged := f.read(f.forge(testNow, RoleKeeper)); !f.trust.IsMarked(forged) || f.trust.CountsEviction(forged) {
		t.Error("got a credential without the mark or an eviction that counts, want the mark and no eviction")
	}
}

func TestRenewalCopiesNothingThatAnEndedKeyHasForged(t *testing.T) {
	forEachEnd(t, func(t *testing.T, f *endedFixture) {
		f.end()
		renewed := need(f.honest.RenewNode(f.read(f.forge(forgedAt, RoleKeeper)), forgedAt))(t)
		if c := f.read(renewed); len(c.Roles) > 0 || f.trust.IsMarked(c) {
			t.Errorf("got roles %v and the mark %x, want neither", c.Roles, c.trustListMark())
		}
		f.wantMember("before its eviction", renewed, true)
		f.names["web-1"] = evictedAt
		f.wantMember("after its eviction", renewed, false)
	})
}

func TestNodeThatWasEnrolledAgainOutlivesItsSigner(t *testing.T) {
	enrolledAt := testNow.Add(time.Hour)
	for _, how := range []string{"retired keeper", "replaced root", "issuer of a replaced root"} {
		for _, isKeyEvicted := range []bool{false, true} {
			f := newEndedFixture(t, how)
			f.names["web-1"] = enrolledAt
			again := f.forge(enrolledAt)
			if isKeyEvicted { // the host must have accepted the same key again before the end of the signer
				f.keys[string(f.node.SigningKey)] = enrolledAt
				need(f.trust.VerifyCredential(again.Credential, enrolledAt))(t)
			}
			f.end()
			f.wantMember(how, again, true)
			renewed := need(f.honest.RenewNode(f.read(again), forgedAt))(t)
			f.wantMember(how+", renewed", renewed, true)
			if got := f.read(renewed).Signer(); got != cose.KeyIDOf(publicOf(testKey(seedSpare))) {
				t.Errorf("%s: got signer %x, want keeper-2", how, got)
			}
		}
	}
}
