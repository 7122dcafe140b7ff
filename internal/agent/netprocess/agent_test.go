package netprocess

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/secgossip/secgossip/handler"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/internal/agent/logs"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/test/firstkeeper"
	"github.com/secgossip/secgossip/internal/test/loopback"
)

// newHome creates a home. All such homes have the same keys.
func newHome(t *testing.T) homedir.Home {
	t.Helper()
	return firstkeeper.Copy(t)
}

// listenSilently starts a listener that accepts connections and never replies.
func listenSilently(t *testing.T) (address string, taken <-chan net.Conn) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	conns := make(chan net.Conn, 16)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			conns <- conn
		}
	}()
	t.Cleanup(func() {
		listener.Close()
		<-done
		for len(conns) > 0 {
			(<-conns).Close()
		}
	})
	return listener.Addr().String(), conns
}

func TestAnAgentThatStopsLeavesNothingRunning(t *testing.T) {
	at := newHome(t)
	leaks := goleak.IgnoreCurrent()
	for _, how := range []string{"closed", "left and closed"} {
		a, err := Start(at, loopback.Settings(), io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		var banner strings.Builder
		a.printBanner(logs.Log{Output: &banner})
		if !strings.Contains(banner.String(), "Encrypted: AES-256-GCM, gossip key 1") {
			t.Errorf("the banner does not say that it is encrypted:\n%s", &banner)
		}
		if err := <-a.Join(); err != nil {
			t.Error(err)
		}
		if how != "closed" {
			if err := a.node.Leave(); err != nil {
				t.Error(err)
			}
		}
		if err := a.Close(); err != nil {
			t.Errorf("%s: %v", how, err)
		}
	}
	goleak.VerifyNone(t, leaks)
}

// A join to an address that never replies must not delay Close.
func TestAnAgentThatIsJoiningCanBeStopped(t *testing.T) {
	at := newHome(t)
	address, taken := listenSilently(t)
	leaks := goleak.IgnoreCurrent()
	for _, what := range []string{"join", "retry-join"} {
		a, err := Start(at, loopback.Settings(what+"="+address), io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		a.Join()
		conn := <-taken // the agent is now waiting for a reply
		if err := a.Close(); err != nil {
			t.Errorf("%s: %v", what, err)
		}
		conn.Close()
	}
	goleak.VerifyNone(t, leaks)
}

func TestFailedStartLeavesNothingRunning(t *testing.T) {
	at, running := newHome(t), newHome(t)
	taken, _ := listenSilently(t)
	lock, err := running.Lock()
	check(t, err)
	defer lock.Close()
	leaks := goleak.IgnoreCurrent()
	tooMany := loopback.Settings("bind=127.0.0.1:1")
	for i := range 9 {
		tooMany.Advertise = append(tooMany.Advertise, netip.MustParseAddrPort(fmt.Sprintf("192.0.2.%d:1", i+1)))
	}
	for what, test := range map[string]struct {
		at       homedir.Home
		settings settings.Settings
		setup    bool // whether the error must wrap link.ErrSetup
	}{
		"no home":       {homedir.Home(t.TempDir()), loopback.Settings(), true},
		"rpc-addr":      {at, loopback.Settings("rpc-addr=" + taken), false},
		"bind":          {at, loopback.Settings("bind=" + taken), false},
		"advertised":    {at, tooMany, true},
		"home is taken": {running, loopback.Settings(), false},
	} {
		t.Run(what, func(t *testing.T) {
			a, err := Start(test.at, test.settings, io.Discard)
			if err == nil {
				a.Close()
				t.Fatal("it was started")
			}
			if errors.Is(err, link.ErrSetup) != test.setup {
				t.Errorf("got %v, want wrapped in %q: %t", err, link.ErrSetup, test.setup)
			}
		})
	}
	goleak.VerifyNone(t, leaks)
}

// Imported settings may repeat an address that config.yaml already contains.
func TestAnAddressThatIsNamedTwiceIsAdvertisedOnce(t *testing.T) {
	a := &process{settings: loopback.Settings("bind=127.0.0.1:7946", "advertise=192.0.2.1, 192.0.2.1:7946, 192.0.2.1:7947, 192.0.2.1")}
	if got := fmt.Sprint(a.settings.AdvertisedAddresses()); got != "[192.0.2.1:7946 192.0.2.1:7947]" {
		t.Errorf("got %s", got)
	}
}

func TestBannerShowsHandlerUsers(t *testing.T) {
	own := handler.Spec{Settings: handler.Settings{User: "deploy"}}
	for want, specs := range map[string][]handler.Spec{
		"none": nil, "1, as ": make([]handler.Spec, 1), "2, as ": {{}, own},
	} {
		got := settings.Settings{Handlers: specs}.HandlersText()
		if !strings.HasPrefix(got, want) || strings.Contains(got, "''") {
			t.Errorf("got %q, want %q", got, want)
		}
		if more := strings.Contains(got, "or their configured user"); more != (os.Geteuid() == 0 && len(specs) == 2) {
			t.Errorf("%q speaks of several users: %t", got, more)
		}
	}
}

// The network process receives the status of all handlers from the runner.
func TestNetworkProcessReceivesHandlerStatus(t *testing.T) {
	at := newHome(t)
	settings := loopback.Settings()
	if canRunHandlers(t) {
		settings = loopback.Settings("event-handler=member-join=/bin/sh") // fails, because its input is not a shell script
	}
	a, err := Start(at, settings, io.Discard)
	check(t, err)
	defer a.Close()
	answer, err := a.process.runner.Status()
	check(t, err)
	if len(answer.Handlers) != len(settings.Handlers) {
		t.Errorf("got %+v", answer)
	}
	for _, h := range answer.Handlers {
		if len(h.GetLayers()) == 0 {
			t.Errorf("handler %d is confined by nothing", h.GetNumber())
		}
	}
}
