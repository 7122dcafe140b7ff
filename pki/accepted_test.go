package pki

import (
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
)

// revokeKeeper revokes all identities of the named keeper that were issued before now.
func revokeKeeper(c *cluster, name Name, now time.Time) {
	c.trust.SetRevoked(func(kind Kind, who Name, _ ed25519.PublicKey, issued time.Time) bool {
		return kind == KindNode && who == name && issued.Before(now)
	})
}

// Threat K16.
func TestOnlyAcceptedIdentitiesOfRevokedKeeperStayValid(t *testing.T) {
	c := newCluster(t, "prod", seedRoot)
	if _, err := c.trust.AddIssuer(c.issuerDER, testNow); err != nil {
		t.Fatal(err)
	}
	node := func(key byte, name Name, life time.Duration, now time.Time, roles ...Role) *Issued {
		request := nodeRequest()
		request.Name, request.SigningKey, request.Life, request.Roles = name, publicOf(testKey(key)), life, roles
		issued, err := c.issuer.Node(request, now)
		return mustIssue(t, issued, err)
	}
	known := node(seedNode, "web-1", 10*day, testNow)
	if _, err := c.trust.VerifyCredential(known.Credential, testNow); err != nil {
		t.Fatal(err)
	}
	former, _ := c.trust.ReadVerified(known.Credential)
	later := testNow.Add(day)
	revokeKeeper(c, "keeper-1", later)
	saved := c.trust.Accepted(true)
	if len(saved) != AcceptedSize {
		t.Fatalf("%d bytes are remembered", len(saved))
	}
	longer, err := c.issuer.RenewNode(former, later)
	if err != nil {
		t.Fatal(err)
	}
	restarted := newCluster(t, "prod", seedRoot)
	if _, err := restarted.trust.AddIssuer(c.issuerDER, later); err != nil {
		t.Fatal(err)
	}
	if err := restarted.trust.Accept(saved, later); err != nil {
		t.Fatal(err)
	}
	revokeKeeper(restarted, "keeper-1", later)
	for _, trust := range []*Trust{c.trust, restarted.trust} {
		for _, test := range []struct {
			what   string
			issued *Issued
			want   error
		}{
			{"who was known", known, nil},
			{"with a longer life", longer, ErrSignerRevoked},
			{"with a later begin", node(seedNode, "web-1", 2*day, later), ErrSignerRevoked},
			{"with a role", node(seedNode, "web-1", 10*day, testNow, RoleKeeper), ErrSignerRevoked},
			{"with another key", node(seedSpare, "web-1", 10*day, testNow), ErrSignerRevoked},
			{"another, dated back", node(seedSpare, "web-2", 10*day, testNow), ErrSignerRevoked},
		} {
			if _, err := trust.VerifyCredential(test.issued.Credential, later); !errors.Is(err, test.want) {
				t.Errorf("credential, %s: got %v, want %v", test.what, err, test.want)
			}
			if test.what == "with a role" {
				continue // certificates have no roles
			}
			if _, err := trust.VerifyChain(mustParseAll(t, test.issued.Chain), later, KindNode); !errors.Is(err, test.want) {
				t.Errorf("certificate, %s: got %v, want %v", test.what, err, test.want)
			}
		}
	}
	// A revocation does not affect the issuer of a later keeper with the same name.
	revokeKeeper(c, "keeper-1", testNow.Add(-day))
	if _, err := c.trust.VerifyCredential(longer.Credential, later); err != nil {
		t.Errorf("of a keeper that was revoked before it was issued: %v", err)
	}
	if err := c.trust.Accept(make([]byte, AcceptedSize+1), later); err == nil {
		t.Error("half an entry is accepted")
	}
}

// Reading a stored credential does not add it to the accepted set.
func TestStoredCredentialEndsWithItsKeeper(t *testing.T) {
	c := newCluster(t, "prod", seedRoot)
	if _, err := c.trust.AddIssuer(c.issuerDER, testNow); err != nil {
		t.Fatal(err)
	}
	kept, err := c.trust.ReadVerified(mustNode(t, c.issuer).Credential)
	if err != nil {
		t.Fatal(err)
	}
	revokeKeeper(c, "keeper-1", testNow.Add(day))
	if err := c.trust.Recheck(kept, testNow); !errors.Is(err, ErrSignerRevoked) {
		t.Errorf("got %v, want %v", err, ErrSignerRevoked)
	}
}

func TestAcceptedSetIsBounded(t *testing.T) {
	c := newCluster(t, "prod", seedRoot)
	full := make([]byte, MaxAccepted)
	for i := 0; i < len(full); i += AcceptedSize {
		binary.BigEndian.PutUint32(full[i:], uint32(i))
		binary.BigEndian.PutUint64(full[i+AcceptedSize-8:], uint64(testNow.Add(day).Unix()))
	}
	if err := c.trust.Accept(full, testNow); err != nil {
		t.Fatal(err)
	}
	if _, err := c.trust.VerifyCredential(mustNode(t, c.root).Credential, testNow); err != nil {
		t.Errorf("a node for which there is no room: %v", err)
	}
	if got := len(c.trust.Accepted(false)); got != MaxAccepted {
		t.Errorf("%d bytes are remembered, want %d", got, MaxAccepted)
	}
	if err := c.trust.Accept(append(full, full[:AcceptedSize]...), testNow); err == nil {
		t.Error("more than that is taken in at once")
	}
}

// A renewed identity reuses the entry of the former identity.
func TestRenewedIdentityIsAcceptedWhenThereIsNoRoomForOthers(t *testing.T) {
	var a acceptedSet
	key := func(i int) (k acceptedKey) {
		binary.BigEndian.PutUint32(k.digest[:], uint32(i))
		return k
	}
	end := testNow.Add(day).Unix()
	for i := range maxAccepted + 1 {
		a.addIdentity(key(i), end, testNow)
	}
	a.addIdentity(key(0), end+1, testNow)
	if !a.hasIdentity(key(0), end+1) {
		t.Error("a renewed identity is not accepted")
	}
	if a.hasIdentity(key(maxAccepted), end) {
		t.Error("there is room for one more")
	}
	later := testNow.Add(day + ReturnTime + time.Second)
	a.addIdentity(key(maxAccepted), later.Unix(), later)
	if !a.hasIdentity(key(maxAccepted), later.Unix()) {
		t.Error("there is no room when the others have ended")
	}
}

// Each event of a client without an entry calls add again, so add must be cheap.
func TestFullAcceptedSetIsNotScannedBeforeAnEntryExpires(t *testing.T) {
	var a acceptedSet
	end := testNow.Add(day).Unix()
	for i := range maxAccepted + 1 {
		a.addIdentity(acceptedKey{digest: [16]byte{byte(i), byte(i >> 8)}}, end, testNow)
	}
	a.expiries[acceptedKey{}] = 0 // a scan would remove this entry
	a.addIdentity(acceptedKey{digest: [16]byte{15: 1}}, end, testNow)
	if _, ok := a.expiries[acceptedKey{}]; !ok {
		t.Error("it was searched again")
	}
}

// An attacker fills the set with a stolen issuing key, and the host restarts. Then another keeper issues as
// many identities.
func TestOneIssuingKeyCannotFillTheListOfAcceptedIdentities(t *testing.T) {
	const stolen, honest = 1, 2
	end := testNow.Add(day).Unix()
	key := func(signer byte, i int) acceptedKey {
		return acceptedKey{cose.KeyID{signer}, [16]byte{byte(i), byte(i >> 8)}}
	}
	var before, after Trust
	for i := range maxAccepted {
		before.acceptedIdentities.addIdentity(key(stolen, i), end, testNow)
	}
	if err := after.Accept(before.Accepted(false), testNow); err != nil {
		t.Fatal(err)
	}
	for i := range maxAccepted {
		after.acceptedIdentities.addIdentity(key(honest, i), end, testNow)
		after.acceptedIdentities.addIdentity(key(stolen, maxAccepted+i), end, testNow)
	}
	for _, signer := range []byte{stolen, honest} {
		for i := range 2 * maxAccepted {
			if got, want := after.acceptedIdentities.hasIdentity(key(signer, i), end), i < maxAccepted/2; got != want {
				t.Fatalf("identity %d of signer %d is accepted: %t, want %t", i, signer, got, want)
			}
		}
	}
}
