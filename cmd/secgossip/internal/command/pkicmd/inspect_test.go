package pkicmd

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/cli"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/rpcauth"
)

// newHomeReader creates a home with a keeper and an operator. It returns a function that reads a file of that
// home.
func newHomeReader(t testing.TB) func(name string) []byte {
	at := homedir.Home(filepath.Join(t.TempDir(), "home"))
	err := at.Init(t.Context(), homedir.InitRequest{Cluster: "demo", Node: "web-1", Passphrase: []byte(passphrase), WorkFactor: cheapWorkFactor, RPCAddr: cli.DefaultRPC}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return func(name string) []byte {
		t.Helper()
		content, err := os.ReadFile(filepath.Join(string(at), name))
		if err != nil {
			t.Fatal(err)
		}
		return content
	}
}

func TestInspectShowsTheIdentityInEachFile(t *testing.T) {
	file := newHomeReader(t)
	crlf := func(content []byte) []byte {
		return append([]byte("\xef\xbb\xbf"), bytes.ReplaceAll(content, []byte("\n"), []byte("\r\n"))...)
	}
	for _, test := range []struct {
		name    string
		content []byte
		want    string // kind, name and rights of each identity
	}{
		{"bundle.pem", file("bundle.pem"), "root demo"},
		{"bundle.pem as Windows saves it", crlf(file("bundle.pem")), "root demo"},
		{"node.crt", file("node/node.crt"), "node web-1, issuer web-1"},
		{"node.cred", file("node/node.cred"), "node web-1 keeper"},
		{"client.crt", file("client/client.crt"), "client operator, issuer web-1"},
		{"token", file("client/token"), "client operator admin"},
		{"token as Windows saves it", crlf(file("client/token")), "client operator admin"},
	} {
		views, err := inspect(test.content, time.Now())
		var got []string
		for _, v := range views {
			got = append(got, strings.TrimSpace(v.Kind+" "+v.Name+" "+v.rights()))
			if v.IsOverdue || v.SecondsLeft < 89*24*3600 || len(v.Fingerprint) != 64 {
				t.Errorf("%s: got %+v", test.name, v)
			}
		}
		if text := strings.Join(got, ", "); err != nil || text != test.want {
			t.Errorf("%s: got %q (%v), want %q", test.name, text, err, test.want)
		}
	}
	for name, want := range map[string]error{"client/client.key": errSecretFile, "node/unlock.key": errSecretFile, "node/signing.key.age": errSecretFile, "client/rpc-addr": errUnknownFormat} {
		if _, err := inspect(file(name), time.Now()); !errors.Is(err, want) || !errors.Is(err, session.ErrUsage) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
	half := file("node/node.crt")
	if _, err := inspect(half[:len(half)/3], time.Now()); !errors.Is(err, session.ErrUsage) {
		t.Errorf("half a certificate: %v", err)
	}
}

// For any input, inspect returns only printable names and valid grants.
func FuzzInspect(f *testing.F) {
	file := newHomeReader(f)
	for _, name := range []string{"bundle.pem", "node/node.crt", "node/node.cred", "client/token", "client/client.key", "node/signing.key.age"} {
		f.Add(file(name))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		views, err := inspect(content, time.Now())
		if err != nil && len(views) > 0 {
			t.Errorf("%v, and %v", err, views)
		}
		for _, v := range views {
			if v.Name == "" || term.SafeText(v.Name) != v.Name {
				t.Errorf("a name of %q", v.Name)
			}
			for _, grant := range v.Grants {
				if _, err := rpcauth.ParseGrant(string(grant)); err != nil {
					t.Error(err)
				}
			}
		}
	})
}

func TestIssuerOfAnEvictedKeeperIsListedAsEvicted(t *testing.T) {
	views := identitiesOf(&secgossipv1.ListMembersResponse{
		Authorities: []*secgossipv1.Authority{{Class: "root", Name: "a"}, {Class: "issuer", Name: "a"}, {Class: "issuer", Name: "b"}},
		Members:     []*secgossipv1.Member{{Name: "a", Status: "evicted"}, {Name: "b", Status: "alive"}},
	}, nil, nil, time.Now())
	var got []string
	for _, v := range views {
		got = append(got, v.Kind+" "+v.Name+" "+v.Status)
	}
	if want := []string{"root a ", "issuer a evicted", "issuer b ", "node a evicted", "node b alive"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
