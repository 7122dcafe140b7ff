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

// Handlers are confined by this program, started again.
func TestMain(m *testing.M) {
	handler.ShimMain()
	os.Exit(m.Run())
}

// newHome is a home with a cluster of its own.
func newHome(t *testing.T) home.Home {
	t.Helper()
	return newHomeCreatedAt(t, time.Now())
}

// newHomeCreatedAt is one that was made then.
func newHomeCreatedAt(t *testing.T, then time.Time) home.Home {
	t.Helper()
	at := home.Home(filepath.Join(t.TempDir(), "home"))
	check(t, at.Init(context.Background(), home.InitRequest{
		Cluster: "demo", Node: "web-1", Passphrase: []byte("correct horse battery staple"), WorkFactor: 15,
	}, then))
	return at
}

// newRunner makes a runner with the settings of loopback and its own.
func newRunner(t *testing.T, at home.Home, own settings.Settings, log io.Writer) (*Runner, error) {
	t.Helper()
	own = loopbackSettings().Merge(own)
	plan, err := own.Plan()
	check(t, err)
	return New(at, own, plan, Account{}, log)
}

// loopbackSettings is settings for an agent that takes any free ports.
func loopbackSettings() settings.Settings {
	return settings.Default().Merge(settings.Settings{Bind: "127.0.0.1:0", RPCAddr: "127.0.0.1:0", Profile: string(secgossip.ProfileLocal)})
}
