package home_test

import (
	"context"
	"crypto/ed25519"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/home"
	files "github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/issuer"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
	"github.com/secgossip/secgossip/secgossip"
)

// makeHomes creates a cluster with two nodes and returns their homes. The certificate of the second node is
// due for renewal.
func makeHomes(t *testing.T) (first, second home.Home) {
	t.Helper()
	first, second = home.Home(filepath.Join(t.TempDir(), "first")), home.Home(filepath.Join(t.TempDir(), "second"))
	passphrase, made := []byte("correct horse battery staple"), time.Now().Add(-pki.MinLife*4/5)
	err := errors.Join(
		files.Home(first).Init(t.Context(), files.InitRequest{Cluster: "demo", Node: "web-1", Passphrase: passphrase, WorkFactor: 15}, made),
		files.Home(first).IssueNode(t.Context(), files.Home(second), files.NodeOrder{Name: "web-2", Life: pki.MinLife}, nil, made),
	)
	if err != nil {
		t.Fatal(err)
	}
	return first, second
}

// renewBy returns a function that answers renewal requests as a keeper's agent does.
func renewBy(t *testing.T, keeper home.Home, trust *pki.Trust) func(request []byte) ([]byte, error) {
	t.Helper()
	by, err := files.Home(keeper).LoadIssuer(files.Unlock{}, trust)
	if err != nil {
		t.Fatal(err)
	}
	signs := issuer.New(by, filepath.Join(t.TempDir(), "invitations"), time.Now)
	t.Cleanup(signs.Destroy)
	return func(request []byte) ([]byte, error) {
		answer, err := signs.Renew(request)
		if err != nil {
			return nil, err
		}
		return answer.Append(nil)
	}
}

func TestTheExampleIsAMemberUntilItIsStopped(t *testing.T) {
	first, second := makeHomes(t)
	self, err := first.LoadNode(home.Unlock{})
	if err != nil {
		t.Fatal(err)
	}
	defer self.Destroy()
	before := readCredential(t, second)
	node, err := secgossip.New(secgossip.Config{
		Identity: self.Identity, Trust: self.Trust, Keyring: self.Keyring, StateDir: first.State(),
		Bind: netip.MustParseAddrPort("127.0.0.1:0"), Profile: secgossip.ProfileLocal,
		Renew: renewBy(t, first, self.Trust),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() { stopped <- run(ctx, string(second), "127.0.0.1:0", node.Members()[0].Endpoint.String()) }()
	awaitStatus(t, node, "web-2", secgossip.StatusAlive)
	if _, err := second.Lock(); err == nil {
		t.Error("another process could run the same node")
	}
	for begun := time.Now(); readCredential(t, second) == before; time.Sleep(20 * time.Millisecond) {
		if time.Since(begun) > 30*time.Second {
			t.Fatal("its certificate is not renewed")
		}
	}
	stop()
	awaitStatus(t, node, "web-2", secgossip.StatusLeft)
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}

func TestTheExampleAnswersQueriesAndFiresEvents(t *testing.T) {
	first, _ := makeHomes(t)
	self, err := first.LoadNode(home.Unlock{})
	if err != nil {
		t.Fatal(err)
	}
	defer self.Destroy()
	obs := eventObserver{observer{make(chan secgossip.Query, 16)}, make(chan string, 1)}
	defer close(obs.queries)
	node, err := secgossip.New(secgossip.Config{
		Identity: self.Identity, Trust: self.Trust, Keyring: self.Keyring, StateDir: first.State(),
		Bind: netip.MustParseAddrPort("127.0.0.1:0"), Profile: secgossip.ProfileLocal, Observer: obs,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	go answer(node, obs.queries)
	if err := fire(node, string(first), "deploy"); err != nil {
		t.Fatal(err)
	}
	if got := <-obs.events; got != "deploy" {
		t.Errorf("the observer was told of %q", got)
	}

	client, err := first.LoadClient()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Key.Destroy()
	token, err := rpcauth.ParseTokenText(client.Token)
	if err != nil {
		t.Fatal(err)
	}
	raw, _, err := rpcauth.SignQuery(client.Key, token, rpcauth.QueryRequest{Cluster: self.Trust.Cluster(), Origin: "web-1", Name: "load", Timeout: time.Minute}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	asked, err := node.Ask(raw, client.Key.Public().(ed25519.PublicKey))
	if err != nil {
		t.Fatal(err)
	}
	defer asked.Close()
	if reply, ok := asked.Next(t.Context()); !ok || string(reply.Payload) != "0.42" {
		t.Errorf("got %+v, %t", reply, ok)
	}
}

// eventObserver extends the example's observer to forward event names to a channel.
type eventObserver struct {
	observer
	events chan string
}

func (h eventObserver) UserEvent(e secgossip.Event) { h.events <- e.Name }

func readCredential(t *testing.T, at home.Home) string {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join(string(at), "node", "node.cred"))
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

// awaitStatus waits until node reports the status want for the named member.
func awaitStatus(t *testing.T, node *secgossip.Node, name string, want secgossip.Status) {
	t.Helper()
	for begun := time.Now(); time.Since(begun) < 30*time.Second; time.Sleep(20 * time.Millisecond) {
		for _, m := range node.Members() {
			if m.Name == name && m.Status == want {
				return
			}
		}
	}
	t.Fatalf("%s is not %s: %+v", name, want, node.Members())
}

func TestHomeErrorsIncludeTheNextStep(t *testing.T) {
	empty := home.Home(t.TempDir())
	_, node := empty.LoadNode(home.Unlock{})
	_, client := empty.LoadClient()
	_, lock := home.Home(filepath.Join(string(empty), "none")).Lock()
	for _, err := range []error{node, client, lock} {
		if problem := new(home.Problem); !errors.As(err, &problem) || problem.Next == "" {
			t.Errorf("got %v, want a Problem with the next step", err)
		}
	}
}
