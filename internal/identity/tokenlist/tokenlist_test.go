package tokenlist

import (
	"crypto/ed25519"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// newAuthority returns a root CA that signs tokens.
func newAuthority(t *testing.T, now time.Time) *pki.Authority {
	t.Helper()
	_, key, _ := ed25519.GenerateKey(nil)
	der, err := pki.NewRoot("demo", key, now)
	if err != nil {
		t.Fatal(err)
	}
	trust, err := pki.ParseBundle(pki.EncodeCertificates([][]byte{der}))
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	by, err := pki.NewAuthority(cert, key, trust)
	if err != nil {
		t.Fatal(err)
	}
	return by
}

func TestTokensAreListedUntilTheyEnd(t *testing.T) {
	now := time.Now()
	by, f := newAuthority(t, now), Folder(filepath.Join(t.TempDir(), "issued"))
	key, _, _ := ed25519.GenerateKey(nil)
	add := func(name pki.Name, life time.Duration, now time.Time) {
		t.Helper()
		_, raw, err := rpcauth.Mint(by, rpcauth.TokenRequest{Subject: name, Key: key, Grants: []rpcauth.Grant{"admin"}, Life: life}, now)
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Add(raw); err != nil {
			t.Fatal(err)
		}
	}
	names := func(now time.Time) string {
		t.Helper()
		all, err := f.List(now)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, token := range all {
			names = append(names, string(token.Subject))
		}
		return strings.Join(names, " ")
	}
	if got := names(now); got != "" {
		t.Errorf("without a folder: %q", got)
	}
	add("long", 3*time.Hour, now)
	add("short", time.Hour, now)
	if got := names(now); got != "short long" {
		t.Errorf("got %q", got)
	}
	// List skips files that a power failure or a person has left.
	for name, text := range map[string]string{
		"9999999999-00000000000000000000000000000000": "sgt_half", "9999999999-11": "", "README": "x", "9999999999-22": strings.Repeat("x", maxTokenFileSize+1),
	} {
		if err := os.WriteFile(filepath.Join(string(f), name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := names(now.Add(2 * time.Hour)); got != "long" {
		t.Errorf("two hours later: got %q", got)
	}
	// Add a token while the clock is ahead.
	add("next", time.Hour, now.Add(24*time.Hour))
	if got := names(now); got != "short long next" {
		t.Errorf("when the clock is right again: got %q", got)
	}
}

// A client that cannot save its token renews it repeatedly.
func TestOnlyTwoVersionsOfRenewedTokenAreKept(t *testing.T) {
	now := time.Now()
	by, f := newAuthority(t, now), Folder(filepath.Join(t.TempDir(), "issued"))
	key, _, _ := ed25519.GenerateKey(nil)
	_, raw, err := rpcauth.Mint(by, rpcauth.TokenRequest{Subject: "ops", Key: key, Grants: []rpcauth.Grant{"admin"}}, now)
	if err != nil {
		t.Fatal(err)
	}
	former, err := rpcauth.InspectToken(raw)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 5 {
		if err := f.Add(raw); err != nil {
			t.Fatal(err)
		}
		now = now.Add(time.Minute)
		if raw, err = rpcauth.Renew(by, former, 90*24*time.Hour, now); err != nil {
			t.Fatal(err)
		}
		if all, err := f.List(now); err != nil || len(all) != min(i+1, 2) {
			t.Errorf("after %d renewals: %d are listed (%v), want the latest two", i, len(all), err)
		}
	}
}

// A token is one of the two things that a client needs to authenticate.
func TestTokenFilesAreReadableOnlyByOwner(t *testing.T) {
	now := time.Now()
	by, f := newAuthority(t, now), Folder(filepath.Join(t.TempDir(), "issued"))
	key, _, _ := ed25519.GenerateKey(nil)
	_, raw, err := rpcauth.Mint(by, rpcauth.TokenRequest{Subject: "ops", Key: key, Grants: []rpcauth.Grant{"admin"}}, now)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Add(raw); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(string(f), "*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("got %v, %v, want one file", files, err)
	}
	for path, want := range map[string]os.FileMode{string(f): 0o700, files[0]: 0o600} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: got %v (%v), want %v", path, info.Mode(), err, want)
		}
	}
}
