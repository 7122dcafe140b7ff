package rpc

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"slices"

	"golang.org/x/net/netutil"

	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/rpcauth"
)

// A host asks its own agent through a socket in the agent's folder. Nobody needs a certificate for
// that: the kernel lets in whom the modes of socket and folder allow, and nobody else could have
// put the socket there. A call changes nothing beyond this host, unless the root key has signed its content.

// hostProcedures can be called through the socket. hostCalls of cmd/secgossip has those that need no root key.
var hostProcedures = [...]string{
	secgossipv1connect.AgentServiceListMembersProcedure, secgossipv1connect.AgentServiceGetInfoProcedure,
	secgossipv1connect.AgentServiceEstimateRoundTripProcedure, secgossipv1connect.AgentServiceListKeysProcedure,
	secgossipv1connect.AgentServiceListRevocationsProcedure, secgossipv1connect.AgentServiceListHandlersProcedure,
	secgossipv1connect.AgentServiceListRunsProcedure, secgossipv1connect.AgentServiceReloadProcedure,
	secgossipv1connect.AgentServiceProbeMembersProcedure, secgossipv1connect.AgentServiceListProblemsProcedure,
	secgossipv1connect.AgentServiceTakeTrustListProcedure,
}

// maxHostConnections is how many connections the socket has at once. Others wait for their turn.
const maxHostConnections = 4

// ListenHost opens the socket for the user of this process and, if gid is not -1, for a group. It
// replaces one that an earlier agent has left: only the agent of the folder may call it.
func ListenHost(path string, gid int) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
		if err := os.Remove(path); err != nil {
			return nil, err
		}
	}
	listener, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	mode := fs.FileMode(0o600)
	if gid >= 0 {
		if err = os.Chown(path, -1, gid); err == nil {
			mode = 0o660
		}
	}
	if err = errors.Join(err, os.Chmod(path, mode)); err != nil {
		listener.Close()
		return nil, err
	}
	return netutil.LimitListener(peerUserListener{listener}, maxHostConnections), nil
}

// localHostAddr is the remote address of a caller of this host, if no more is known.
const localHostAddr = "this host"

// peerUserListener is a listener whose connections have the user as their remote address, for the audit log.
type peerUserListener struct{ net.Listener }

func (l peerUserListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if socket, ok := conn.(*net.UnixConn); ok {
		conn = peerUserConn{conn, &net.UnixAddr{Name: describePeer(socket), Net: "unix"}}
	}
	return conn, err
}

type peerUserConn struct {
	net.Conn
	peer net.Addr
}

func (c peerUserConn) RemoteAddr() net.Addr { return c.peer }

// ForHost passes on the calls that a host may make without a client. changes receives each call that changes state.
func ForHost(next http.Handler, changes func(*http.Request)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close") // an idle one would keep its place from others
		if !slices.Contains(hostProcedures[:], r.URL.Path) || r.URL.RawPath != "" {
			Refuse(w, r, rpcauth.PermissionDenied, "without a client, a host can only look at its agent and reload it")
			return
		}
		if r.URL.Path == secgossipv1connect.AgentServiceReloadProcedure || r.URL.Path == secgossipv1connect.AgentServiceTakeTrustListProcedure {
			changes(r)
		}
		next.ServeHTTP(w, r)
	})
}

// NewHostClient returns a client for the agent with this socket.
func NewHostClient(socket string) *Client {
	return newClient("http://agent", func(dial dialFunc) transport {
		return &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return dial(ctx, "unix", socket)
			},
			IdleConnTimeout:        idleTimeout,
			DisableCompression:     true,
			MaxResponseHeaderBytes: maxHeader,
		}
	})
}

// CheckHostSocket says why an agent cannot be called through its socket.
func CheckHostSocket(ctx context.Context, path string) error {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "unix", path)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return conn.Close()
}
