package agent

import (
	"bytes"
	"errors"
	"io"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/logs"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/test/loopback"
)

// A stop signal ends a startup that waits for an address, the clock or another agent. Run then returns no
// error.
func TestASignalEndsAStartThatWaits(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	behind := homedir.Home(t.TempDir() + "/home") // its certificate becomes valid in the future
	check(t, behind.Init(t.Context(), homedir.InitRequest{
		Cluster: "demo", Node: "web-1", Passphrase: []byte("correct horse battery staple"), WorkFactor: 15,
	}, time.Now().Add(time.Hour)))
	running := newHome(t)
	lock, err := running.Lock()
	check(t, err)
	defer lock.Close()
	for want, test := range map[string]struct {
		at       homedir.Home
		settings settings.Settings
	}{
		"the address is not on this host":           {newHome(t), loopback.Settings("bind=192.0.2.1")},
		"this host's clock is behind":               {behind, loopback.Settings()},
		"another agent is running with this home; ": {running, loopback.Settings()},
	} {
		signals := make(chan os.Signal, 1)
		reader, log := io.Pipe()
		go func() {
			var text bytes.Buffer
			buffer := make([]byte, 4096)
			for {
				n, err := reader.Read(buffer)
				text.Write(buffer[:n])
				if bytes.Contains(text.Bytes(), []byte(want)) {
					signals <- syscall.SIGTERM
					_, _ = io.Copy(io.Discard, reader)
					return
				}
				if err != nil {
					return
				}
			}
		}()
		if err := Run("", test.at, test.settings, Source{}, logs.Log{Output: log}, signals); err != nil {
			t.Errorf("%s: %v", want, err)
		}
		log.Close()
	}
}

// A failed startup must release the home for the next attempt.
func TestAHomeIsFreeWhenItsAgentWasRefused(t *testing.T) {
	at := newHome(t)
	for range 2 {
		settings := loopback.Settings()
		for i := range byte(9) { // more addresses than a node may advertise
			settings.Advertise = append(settings.Advertise, netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 0, 2, i + 1}), 7946))
		}
		if err := Run("", at, settings, Source{}, logs.Log{Output: os.Stderr}, nil); !errors.Is(err, link.ErrSetup) {
			t.Errorf("got %v, want %v", err, link.ErrSetup)
		}
	}
	lock, err := at.Lock()
	check(t, err)
	check(t, lock.Close())
}
