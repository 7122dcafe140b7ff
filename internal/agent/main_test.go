package agent

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/test/fixture"
)

// TestMain lets the test binary act as the network process and as the shim.
func TestMain(m *testing.M) {
	RunIfChildProcess()
	fixture.ShareTestProgram()
	os.Exit(m.Run())
}

// newHome creates a home with a new cluster.
func newHome(t *testing.T) homedir.Home {
	t.Helper()
	at := homedir.Home(filepath.Join(t.TempDir(), "home"))
	check(t, at.Init(context.Background(), homedir.InitRequest{
		Cluster: "demo", Node: "web-1", Passphrase: []byte("correct horse battery staple"), WorkFactor: 15,
	}, time.Now()))
	return at
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
