package agent

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/settings"
	"github.com/secgossip/secgossip/secgossip"
)

// An agent starts this program again, for its network process and to confine handlers.
func TestMain(m *testing.M) {
	Become()
	os.Exit(m.Run())
}

// newHome is a home with a cluster of its own.
func newHome(t *testing.T) home.Home {
	t.Helper()
	at := home.Home(filepath.Join(t.TempDir(), "home"))
	check(t, at.Init(context.Background(), home.InitRequest{
		Cluster: "demo", Node: "web-1", Passphrase: []byte("correct horse battery staple"), WorkFactor: 15,
	}, time.Now()))
	return at
}

// loopbackSettings is settings for an agent that takes any free ports.
func loopbackSettings() settings.Settings {
	return settings.Default().Merge(settings.Settings{Bind: "127.0.0.1:0", RPCAddr: "127.0.0.1:0", Profile: string(secgossip.ProfileLocal)})
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
