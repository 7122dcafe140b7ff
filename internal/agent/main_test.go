package agent

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/settings"
)

// TestMain lets the test binary act as the network process and as the shim.
func TestMain(m *testing.M) {
	RunIfChildProcess()
	os.Exit(m.Run())
}

// newHome creates a home with a new cluster.
func newHome(t *testing.T) home.Home {
	t.Helper()
	at := home.Home(filepath.Join(t.TempDir(), "home"))
	check(t, at.Init(context.Background(), home.InitRequest{
		Cluster: "demo", Node: "web-1", Passphrase: []byte("correct horse battery staple"), WorkFactor: 15,
	}, time.Now()))
	return at
}

// loopbackSettings returns settings for an agent on free loopback ports. Each flag has the form KEY=TEXT and must be valid.
func loopbackSettings(flags ...string) settings.Settings {
	var values settings.Values
	for _, flag := range append([]string{"bind=127.0.0.1:0", "rpc-addr=127.0.0.1:0", "profile=local"}, flags...) {
		key, text, _ := strings.Cut(flag, "=")
		values = values.Add(key, text)
	}
	chosen, err := values.Parse()
	if err != nil {
		panic(err)
	}
	return chosen
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
