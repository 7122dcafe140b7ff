package via

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/site"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/problem"
)

// SELinux refuses the socket to a root of the type sysadm_t. A file mode causes the same error here.
func TestRefusedSocketIsNoStoppedAgent(t *testing.T) {
	server := Server{Home: homedir.Home(t.TempDir())}
	dir, err := settings.StateDirOf(server.Home)
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(filepath.Dir(dir.Socket())) // the full path may be too long for a socket
	listener, err := net.Listen("unix", filepath.Base(dir.Socket()))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	if err := os.Chmod(dir.Socket(), 0); err != nil {
		t.Fatal(err)
	}
	runtime.LockOSThread() // the thread ends with the test
	if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3},
		&new([2]unix.CapUserData)[0]); err != nil {
		t.Fatal(err)
	}

	_, applyErr := server.applyFiles(t.Context(), site.Order{})
	_, listErr := server.passTrustList(t.Context(), new(secgossipv1.TakeTrustListRequest), time.Second)
	_, _, joinErr := AwaitJoin(t.Context(), server.Home)
	want := "as root"
	if os.Geteuid() == 0 {
		want = "SELinux"
	}
	for step, err := range map[string]error{"apply": applyErr, "trust list": listErr, "join": joinErr} {
		if hint := problem.FixOf(err).String(); !errors.Is(err, fs.ErrPermission) || !strings.Contains(hint, want) {
			t.Errorf("%s: got %v (%s), want a permission error and a hint with %q", step, err, hint, want)
		}
	}
}

func TestFoundClusterCreatesNoKeyInTheHomeOfItsOwnHost(t *testing.T) {
	server := Server{Home: homedir.Home(t.TempDir())}
	described, err := server.takeStep(t.Context(), request{})
	if err != nil {
		t.Fatal(err)
	}
	line, _ := json.Marshal(described)
	requests, input := io.Pipe()
	defer input.Close()
	go io.Copy(io.Discard, requests)
	host := &Host{commandCtx: t.Context(), input: input, lines: newLineReader(bytes.NewReader(line))}
	if _, err := host.callHost(request{}); err != nil {
		t.Fatal(err)
	}
	errAsked := errors.New("asked for the passphrase")
	ask := func() ([]byte, error) { return nil, errAsked }
	for home, want := range map[homedir.Home]error{server.Home: ErrSharedHome, server.Home + "-laptop": errAsked} {
		_, err := Laptop{home, host}.FoundCluster(t.Context(), homedir.InitRequest{}, Setup{}, ask, ask)
		if !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", home, err, want)
		}
	}
}
