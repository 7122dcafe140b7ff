package homedir

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/rpcauth"
)

func TestTokenGetsTheExpiryOfARenewalByAnotherKeeper(t *testing.T) {
	f, err := sharedFixture()
	if err != nil {
		t.Fatal(err)
	}
	trust, err := f.keeper.loadTrust()
	if err != nil {
		t.Fatal(err)
	}
	dir, now := StateDir(t.TempDir()), time.Now().Truncate(time.Second)
	newToken := func(id, key byte) *rpcauth.Token {
		return &rpcauth.Token{
			Subject: "alice", Key: append(make([]byte, 31), key), Grants: []rpcauth.Grant{"admin"},
			ID: [16]byte{id}, NotBefore: now, NotAfter: now.Add(time.Hour),
		}
	}
	renewed, final, otherKey := newToken(1, 1), newToken(0, 1), newToken(2, 2)
	renewal := enrollments.FromToken(renewed)
	renewal.End += 3600
	book, _ := enrollments.Open(filepath.Join(dir.Runner(), "enrollments"), trust.Cluster())
	book.Add(now, renewal)
	if err := os.MkdirAll(dir.Runner(), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := book.Save(); err != nil {
		t.Fatal(err)
	}
	f.keeper.ApplyRenewals(dir, []*rpcauth.Token{renewed, final, otherKey})
	wants := map[*rpcauth.Token]time.Duration{renewed: 2 * time.Hour, final: time.Hour, otherKey: time.Hour}
	for token, want := range wants {
		if got := token.NotAfter.Sub(now); got != want {
			t.Errorf("token %s ends in %v, want %v", token.IDText(), got, want)
		}
	}
}
