package runner

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/settings"
	"github.com/secgossip/secgossip/secgossip"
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

// newRunner returns a Runner whose settings are own merged over loopbackSettings.
func newRunner(t *testing.T, at home.Home, own settings.Settings, log io.Writer) (*Runner, error) {
	t.Helper()
	own = loopbackSettings().Merge(own)
	plan, err := own.Plan()
	check(t, err)
	return New(at, own, plan, Account{}, log)
}

// loopbackSettings returns settings for an agent on free loopback ports.
func loopbackSettings() settings.Settings {
	return settings.Default().Merge(settings.Settings{Bind: "127.0.0.1:0", RPCAddr: "127.0.0.1:0", Profile: string(secgossip.ProfileLocal)})
}
