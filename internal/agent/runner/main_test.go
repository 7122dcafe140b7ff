package runner

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/test/firstkeeper"
	"github.com/secgossip/secgossip/internal/test/fixture"
	"github.com/secgossip/secgossip/internal/test/loopback"
)

// TestMain lets the test binary act as the shim.
func TestMain(m *testing.M) {
	handler.ShimMain()
	fixture.ShareTestProgram()
	os.Exit(m.Run())
}

// newHome creates a home. All such homes have the same keys.
func newHome(t *testing.T) homedir.Home {
	t.Helper()
	return firstkeeper.Copy(t)
}

// newHomeCreatedAt creates a home whose certificates were issued at the time then.
func newHomeCreatedAt(t *testing.T, then time.Time) homedir.Home {
	t.Helper()
	at := homedir.Home(filepath.Join(t.TempDir(), "home"))
	check(t, at.Init(context.Background(), homedir.InitRequest{
		Cluster: "demo", Node: "web-1", Passphrase: []byte("correct horse battery staple"), WorkFactor: 15,
	}, then))
	return at
}

// newRunner returns a Runner with loopback.Settings.
func newRunner(at homedir.Home, log io.Writer, flags ...string) (*Runner, error) {
	return New(at, loopback.Settings(flags...), Account{}, log)
}
