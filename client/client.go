// Package client calls a running agent: it lists members, fires events and does
// everything else that the commands of `secgossip` do.
//
// Invite a client on a keeper, and give the line that it prints to the second command, on the host of
// the program:
//
//	secgossip invite --client deployer --grant members:read --grant 'event:deploy'
//	secgossip --home ./deployer enroll
//
// Then open it and call:
//
//	agent, err := client.Open("./deployer", "192.0.2.7:7373")
//	defer agent.Close()
//	answer, err := agent.ListMembers(ctx, &secgossipv1.ListMembersRequest{})
//	event, err := agent.Fire(ctx, rpcauth.EventRequest{Name: "deploy", Payload: []byte("v1.2.3")})
//
// Fire, Ask and Remove sign events, queries and removals with the client's key, since every
// host verifies who sent them. All other calls are those of api/secgossip/v1, where each names
// the grant that it takes.
//
// Certificate and token of the client are renewed by themselves while it is in use, also in its
// directory if that can be written.
package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/api/secgossip/v1/secgossipv1connect"
	"github.com/secgossip/secgossip/home"
	files "github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/rpc"
)

// DefaultAddr is where an agent listens for clients unless it is told otherwise.
const DefaultAddr = "127.0.0.1:7373"

// DefaultTimeout bounds each request of Fire unless Client.Timeout does.
const DefaultTimeout = 10 * time.Second

// Client calls one agent. It is safe for concurrent use.
type Client struct {
	// The calls of the API. Their errors are *connect.Error of connectrpc.com/connect/v2. Its
	// IsRemote reports whether the agent sent the error, rather than the connection failing.
	secgossipv1connect.AgentServiceClient

	// Timeout bounds each request that Fire sends; 0 means DefaultTimeout. Set it before the first call.
	Timeout time.Duration

	// Busy, unless nil, is told why the agent is busy, and how long Fire pauses before it
	// sends the same event again. Set it before the first call.
	Busy func(reason string, pause time.Duration)

	operator   *home.Client                // as it was at first: its name and key stay
	current    atomic.Pointer[home.Client] // with the newest certificate and token
	renewals   renewalState
	clock      eventClock
	queue      sendQueue
	ctx        context.Context // ends with Close; of calls that several callers share
	cancel     context.CancelFunc
	sendTasks  taskGroup // they sign, or make calls that several callers share
	connection *rpc.Client
}

// ErrClosed says that the client was closed.
var ErrClosed = rpc.ErrClosed

// Open reads the client in the home dir, and prepares calls to the agent at addr,
// "HOST:PORT". An empty addr is the one in the home's client/rpc-addr, or DefaultAddr.
func Open(dir, addr string) (*Client, error) {
	operator, err := home.Home(dir).LoadClient()
	if err != nil {
		return nil, err
	}
	addr = cmp.Or(addr, operator.RPCAddr, DefaultAddr)
	if err := CheckAddr(addr); err != nil {
		operator.Key.Destroy()
		return nil, err
	}
	return New(operator, addr), nil
}

// CheckAddr reports what is wrong with the address of an agent, "HOST:PORT" or "NODE@HOST:PORT".
func CheckAddr(addr string) error {
	_, err := files.ParseAgent(addr)
	return err
}

// New is Open for a client that was read before. Close destroys its key. It connects at
// the first call.
func New(operator *home.Client, addr string) *Client {
	c := &Client{Timeout: DefaultTimeout, operator: operator}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.current.Store(operator)
	c.renewals.openedAt, c.renewals.nextAttempt = time.Now(), files.ClientRenewAt(operator, rand.Float64())
	own := func() (*tls.Certificate, error) { return c.current.Load().Certificate, nil }
	callee := newAgentPin(operator, addr)
	c.connection = rpc.NewClient(callee.tlsConfig(own), callee.expected.Addr, c.token)
	c.connection.Renew, c.connection.CheckResponse, callee.fetch = c.renewAtOnce, callee.checkAnsweringNode, c.connection.FetchTrust
	c.AgentServiceClient = c.connection.AgentServiceClient
	c.renewByTimer()
	return c
}

// isClosed reports whether Close was called.
func (c *Client) isClosed() bool { return c.ctx != nil && c.ctx.Err() != nil }

// orClosed returns ErrClosed for an error that Close has caused: a call that it cut off, or a signature
// without the key that it has erased.
func (c *Client) orClosed(err error) error {
	if err != nil && c.isClosed() && !isRefused(err) {
		return ErrClosed
	}
	return err
}

// OfHost calls the agent of this host through its socket: agent.sock in the agent's home or, if that
// is set, in its state-dir. It needs no identity: root may use the socket, and the group that the
// agent's settings name. It can list members and handlers, read statistics, and reload the agent; it
// cannot sign anything.
func OfHost(socket string) *Client {
	connection := rpc.NewHostClient(socket)
	c := &Client{AgentServiceClient: connection.AgentServiceClient, Timeout: DefaultTimeout, connection: connection}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// CheckSocket returns why nobody can call an agent through this socket: fs.ErrNotExist if there is
// none, fs.ErrPermission if this user may not use it, or another error if no agent has it open.
func CheckSocket(socket string) error { return rpc.CheckHostSocket(context.Background(), socket) }

// Close ends all connections, and the calls that are under way, and erases the client's key from
// memory. If the client has met a new root of the cluster, it goes into the client's directory.
func (c *Client) Close() {
	c.renewals.tasks.stopTasks()
	c.cancel()
	c.renewals.stopTimer()
	c.connection.Close()
	c.sendTasks.stopTasks()
	if c.operator != nil {
		_ = files.StoreBundle(c.operator) // where it cannot be written, the next client meets the root again
		c.operator.Key.Destroy()
	}
}
