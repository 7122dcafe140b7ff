package rpc

import (
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

func TestHostSocketWithALongPathIsReached(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("x", maxSocketPath))
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "agent.sock")
	if err := CheckHostSocket(t.Context(), path); !errors.Is(err, fs.ErrNotExist) || strings.Contains(err.Error(), "/proc/") {
		t.Errorf("without a socket: got %v, want fs.ErrNotExist with the real path", err)
	}
	t.Chdir(dir)
	listener, err := ListenHost("agent.sock", -1)
	if err != nil {
		t.Fatal(err)
	}
	server := NewServer(NewHostSocketHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/proto")
	}), nil))
	go server.Serve(listener)
	defer server.Close()
	client := NewHostClient(path)
	defer client.Close()
	_, err = client.GetInfo(t.Context(), new(secgossipv1.GetInfoRequest))
	if err = errors.Join(err, CheckHostSocket(t.Context(), path)); err != nil {
		t.Errorf("got %v, want no error", err)
	}
}
