package via

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

func TestFoundClusterRefusesTheFoundingOfAnotherCommand(t *testing.T) {
	home := homedir.Home(filepath.Join(t.TempDir(), "home"))
	req := homedir.InitRequest{Cluster: "prod", Node: "web-1", Passphrase: []byte("only a test"), WorkFactor: 15}
	if err := home.InitLaptop(t.Context(), req, "web-1", time.Now()); err != nil {
		t.Fatal(err)
	}
	req.Cluster = "test"
	ask := func() ([]byte, error) { return nil, errors.New("asked for the passphrase") }
	laptop := Laptop{Home: home, Host: &Host{Destination: "web-1"}}
	if _, err := laptop.FoundCluster(t.Context(), req, Setup{}, ask, ask); !errors.Is(err, homedir.ErrExists) {
		t.Errorf("got %v, want %v", err, homedir.ErrExists)
	}
}
