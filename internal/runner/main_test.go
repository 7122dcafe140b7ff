package runner

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/settings"
)

// TestMain lets the test binary act as the shim.
func TestMain(m *testing.M) {
	handler.ShimMain()
	os.Exit(m.Run())
}

// newHome creates a home with a new cluster.
func newHome(t *testing.T) home.Home {
	t.Helper()
	return newHomeCreatedAt(t, time.Now())
}

// newHomeCreatedAt creates a home whose certificates were issued at the time then.
func newHomeCreatedAt(t *testing.T, then time.Time) home.Home {
	t.Helper()
	at := home.Home(filepath.Join(t.TempDir(), "home"))
	check(t, at.Init(context.Background(), home.InitRequest{
		Cluster: "demo", Node: "web-1", Passphrase: []byte("correct horse battery staple"), WorkFactor: 15,
	}, then))
	return at
}

// newRunner returns a Runner with loopbackSettings.
func newRunner(at home.Home, log io.Writer, flags ...string) (*Runner, error) {
	return New(at, loopbackSettings(flags...), Account{}, log)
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
