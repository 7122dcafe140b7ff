package runner

import (
	"context"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/agent/link"
)

// DHCP clients replace resolv.conf by renaming a new file.
func TestNameServersOfAReplacedFileAreSent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "resolv.conf")
	replace := func(content string) {
		t.Helper()
		check(t, os.WriteFile(path+".new", []byte(content), 0o600))
		check(t, os.Rename(path+".new", path))
	}
	replace("# by DHCP\nsearch example\nnameserver 192.0.2.1\nnameserver 2001:db8::1\n")
	ours, theirs := net.Pipe()
	runner, network := link.New(ours, link.Runner), link.New(theirs, link.Network)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		sendNameServers(ctx, runner, path, time.Millisecond, slog.New(slog.NewTextHandler(io.Discard, nil)))
	}()
	defer func() {
		cancel()
		<-ended
		_ = runner.Close()
		_ = network.Close()
	}()
	messages := receiveMessages[link.NameServers](network)
	told := func(want ...string) {
		t.Helper()
		if m := <-messages; !slices.Equal(m.Addresses, want) {
			t.Errorf("got %+v, want %q", m, want)
		}
	}
	told("192.0.2.1:53", "[2001:db8::1]:53")
	replace("") // the file is empty at the beginning of a write
	replace("nameserver 192.0.2.2\n")
	told("192.0.2.2:53")
}
