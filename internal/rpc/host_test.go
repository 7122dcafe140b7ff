package rpc

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
)

// The host socket allows read-only calls and Reload, and refuses calls that change the cluster.
func TestHostSocketAllowsOnlyLocalProcedures(t *testing.T) {
	dir, err := os.MkdirTemp("", "h") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "agent.sock")
	if err := CheckHostSocket(t.Context(), path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a socket: %v", err)
	}
	reached := make(map[string]bool)
	changed := 0
	answer := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		reached[r.URL.Path] = true
		w.Header().Set("Content-Type", "application/proto")
	})
	for range 2 { // the second listener replaces the first socket
		listener, err := ListenHost(path, -1)
		if err != nil {
			t.Fatal(err)
		}
		server := NewServer(NewHostSocketHandler(answer, func(*http.Request) { changed++ }))
		go server.Serve(listener)
		defer server.Close()
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket has mode %v (%v)", info.Mode(), err)
	}
	client := NewHostClient(path)
	defer client.Close()
	for procedure, call := range map[string]func() error{
		"ListMembers": func() error {
			_, err := client.ListMembers(t.Context(), new(secgossipv1.ListMembersRequest))
			return err
		},
		"GetInfo": func() error { _, err := client.GetInfo(t.Context(), new(secgossipv1.GetInfoRequest)); return err },
		"Reload":  func() error { _, err := client.Reload(t.Context(), new(secgossipv1.ReloadRequest)); return err },
	} {
		if err := call(); err != nil || !reached["/secgossip.v1.AgentService/"+procedure] {
			t.Errorf("%s: %v", procedure, err)
		}
	}
	if changed != 1 {
		t.Errorf("%d calls were put on record, want that of Reload", changed)
	}
	for procedure, call := range map[string]func() error{
		"Revoke":     func() error { _, err := client.Revoke(t.Context(), new(secgossipv1.RevokeRequest)); return err },
		"FireEvent":  func() error { _, err := client.FireEvent(t.Context(), new(secgossipv1.FireEventRequest)); return err },
		"UpdateTags": func() error { _, err := client.UpdateTags(t.Context(), new(secgossipv1.UpdateTagsRequest)); return err },
		"Invite":     func() error { _, err := client.Invite(t.Context(), new(secgossipv1.InviteRequest)); return err },
	} {
		if err := call(); connect.CodeOf(err) != connect.CodePermissionDenied || reached["/secgossip.v1.AgentService/"+procedure] {
			t.Errorf("%s: %v", procedure, err)
		}
	}
}

// Commands such as top stay open for hours and call only occasionally.
func TestIdleHostClientsDoNotHoldSlots(t *testing.T) {
	dir, err := os.MkdirTemp("", "h") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "agent.sock")
	listener, err := ListenHost(path, -1)
	if err != nil {
		t.Fatal(err)
	}
	server := NewServer(NewHostSocketHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/proto")
	}), nil))
	go server.Serve(listener)
	defer server.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	for i := range 2 * maxHostConnections {
		client := NewHostClient(path)
		defer client.Close()
		if _, err := client.GetInfo(ctx, new(secgossipv1.GetInfoRequest)); err != nil {
			t.Fatalf("client %d, beside others that do nothing: %v", i+1, err)
		}
	}
}

func TestOnlyRootAndTheAgentsUserCanLeaveThroughTheSocket(t *testing.T) {
	own := peerUser(os.Geteuid())
	for caller, isAllowed := range map[net.Addr]bool{
		peerUser(0): true, own: own != unknownUser, own + 7: false,
		peerUser(unknownUser): false, new(net.UnixAddr): false,
	} {
		var isForwarded, isAudited bool
		next := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { isForwarded = true })
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, caller)
		request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/secgossip.v1.AgentService/Leave", nil)
		NewHostSocketHandler(next, func(*http.Request) { isAudited = true }).ServeHTTP(httptest.NewRecorder(), request)
		if isForwarded != isAllowed || isAudited != isAllowed {
			t.Errorf("%q: forwarded %t, audited %t, want %t", caller, isForwarded, isAudited, isAllowed)
		}
	}
}

// The next handler could interpret an escaped path differently than the check does.
func TestHostSocketRejectsEscapedPaths(t *testing.T) {
	reached := 0
	handler := NewHostSocketHandler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { reached++ }), func(*http.Request) {})
	for i, path := range []string{"/secgossip.v1.AgentService/ListMembers", "/secgossip.v1.AgentService%2FListMembers"} {
		handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, path, nil))
		if reached != 1 {
			t.Errorf("path %d: %d calls came through so far, want 1", i+1, reached)
		}
	}
}

// Headers are read before the caller is authorized.
func TestHeadersHaveALimit(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	go server.Serve(listener)
	defer server.Close()
	for size, want := range map[int]int{maxHeader / 2: http.StatusOK, 4 * maxHeader: http.StatusRequestHeaderFieldsTooLarge} {
		r, err := http.NewRequest(http.MethodGet, "http://"+listener.Addr().String(), nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", strings.Repeat("x", size))
		r.Close = true
		response, err := new(http.Transport).RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("%d bytes: got %d, want %d", size, response.StatusCode, want)
		}
	}
}
