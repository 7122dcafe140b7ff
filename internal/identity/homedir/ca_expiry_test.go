package homedir

import (
	"crypto/ed25519"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/enrollments"
	"github.com/secgossip/secgossip/internal/identity/tokenlist"
	"github.com/secgossip/secgossip/pki"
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
	f.keeper.CA().ApplyRenewals(dir, []*rpcauth.Token{renewed, final, otherKey})
	wants := map[*rpcauth.Token]time.Duration{renewed: 2 * time.Hour, final: time.Hour, otherKey: time.Hour}
	for token, want := range wants {
		if got := token.NotAfter.Sub(now); got != want {
			t.Errorf("token %s ends in %v, want %v", token.IDText(), got, want)
		}
	}
}

const oneDay = 24 * time.Hour

// newKeeperWithClients returns a keeper that has issued the clients at the time now, and the loaded clients.
func newKeeperWithClients(t *testing.T, now time.Time, orders ...ClientOrder) (Home, []*Client) {
	t.Helper()
	keeper := Home(filepath.Join(t.TempDir(), "keeper"))
	if err := keeper.Init(background(), request("demo", "web-1"), now); err != nil {
		t.Fatal(err)
	}
	var clients []*Client
	for _, order := range orders {
		at := Home(filepath.Join(t.TempDir(), "client"))
		order.Grants = []rpcauth.Grant{"event:deploy"}
		if err := keeper.CA().IssueClient(background(), at, order, refuseToAsk, now); err != nil {
			t.Fatal(err)
		}
		c, err := at.Client().Load(now)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Key.Destroy)
		clients = append(clients, c)
	}
	return keeper, clients
}

// endingNames returns the names of the ending clients. An urgent client has the suffix "!".
func endingNames(t *testing.T, keeper Home, trust *pki.Trust, now time.Time) (names []string) {
	t.Helper()
	tokens, err := keeper.CA().IssuedTokens(keeper.DefaultStateDir(), now)
	if err != nil {
		t.Fatal(err)
	}
	for _, one := range keeper.CA().FindEndingClients(keeper.DefaultStateDir(), tokens, trust, now) {
		names = append(names, string(one.Name)+map[bool]string{true: "!"}[one.IsUrgent])
	}
	return names
}

func TestKeeperAndClientWarnBeforeTheExpiry(t *testing.T) {
	start := time.Now()
	keeper, clients := newKeeperWithClients(t, start,
		ClientOrder{Name: "brief", Life: 8 * time.Hour, IsFinal: true},
		ClientOrder{Name: "guest", Life: 7 * oneDay, IsFinal: true},
		ClientOrder{Name: "ci", Life: 50 * oneDay, IsFinal: true},
		ClientOrder{Name: "unused"},
	)
	wants := map[time.Duration][]string{
		0: nil, 3: nil, 4: {"guest"}, 24: nil, 26: {"ci!"}, 59: nil, 61: {"unused"}, 84: {"unused!"},
	}
	for days, want := range wants {
		now := start.Add(days * oneDay)
		if got := endingNames(t, keeper, clients[0].Trust, now); !slices.Equal(got, want) {
			t.Errorf("day %d: the keeper warns of %q, want %q", days, got, want)
		}
		for _, c := range clients {
			isWanted := slices.Contains(want, string(c.Name)) || slices.Contains(want, string(c.Name)+"!")
			if isEnding, _ := IsClientEnding(c, now); isEnding != isWanted {
				t.Errorf("day %d: client %s warns: %v, want %v", days, c.Name, isEnding, isWanted)
			}
		}
	}
}

func TestReplacedOrEvictedClientNeedsNoWarning(t *testing.T) {
	now := time.Now()
	keeper, clients := newKeeperWithClients(t, now,
		ClientOrder{Name: "replaced", Life: 7 * oneDay, IsFinal: true},
		ClientOrder{Name: "replaced", Life: 100 * oneDay, IsFinal: true},
		ClientOrder{Name: "evicted", Life: 7 * oneDay, IsFinal: true},
		ClientOrder{Name: "ci", Life: 7 * oneDay, IsFinal: true},
	)
	trust := clients[0].Trust
	trust.SetRevoked(func(_ pki.Kind, name pki.Name, _ ed25519.PublicKey, _ time.Time) bool { return name == "evicted" })
	if got, want := endingNames(t, keeper, trust, now.Add(4*oneDay)), []string{"ci"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestClientThatDiscardsRenewalsKeepsItsEnd(t *testing.T) {
	start := time.Now()
	keeper, clients := newKeeperWithClients(t, start, ClientOrder{Name: "ci"})
	dir, trust := keeper.DefaultStateDir(), clients[0].Trust
	raw, _ := rpcauth.ParseTokenText(clients[0].Token)
	stored, err := rpcauth.InspectToken(raw)
	if err != nil {
		t.Fatal(err)
	}
	renewOnDay := func(days time.Duration) (end time.Time) {
		renewed := *stored
		renewed.NotAfter = stored.NotAfter.Add(days * oneDay)
		book, _ := enrollments.Open(filepath.Join(dir.Runner(), "enrollments"), trust.Cluster())
		book.Add(start, enrollments.FromToken(&renewed))
		if err := book.Save(); err != nil {
			t.Fatal(err)
		}
		shown := *stored
		keeper.CA().ApplyRenewals(dir, []*rpcauth.Token{&shown})
		return shown.NotAfter
	}
	renewOnDay(50)
	if got := endingNames(t, keeper, trust, start.Add(70*oneDay)); got != nil {
		t.Errorf("after one renewal: got %q, want no warning", got)
	}
	if err := tokenlist.Folder(filepath.Join(dir.Runner(), dirIssued)).ReusedFolder().Add(raw); err != nil {
		t.Fatal(err)
	}
	if got := renewOnDay(70); !got.Equal(stored.NotAfter) {
		t.Errorf("got the end %s, want %s of the stored token", got, stored.NotAfter)
	}
	if got, want := endingNames(t, keeper, trust, start.Add(70*oneDay)), []string{"ci!"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := renewOnDay(100), stored.NotAfter.Add(100*oneDay); !got.Equal(want) {
		t.Errorf("after a renewal of a newer token: got the end %s, want %s", got, want)
	}
}
