package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/term"
	"github.com/secgossip/secgossip/internal/agent/settings"
	"github.com/secgossip/secgossip/internal/host/errno"
	"github.com/secgossip/secgossip/internal/identity/homedir"
	"github.com/secgossip/secgossip/internal/private"
	"github.com/secgossip/secgossip/internal/problem"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/rpcauth"
)

// connect loads the client identity from the home and returns a session with the agent.
func (e *env) connect() (*session.Session, error) {
	return e.openSession(e.rpcAddr, e.isForCluster)
}

// connectTo is like env.connect, with addr in the place of --rpc-addr. Hints still repeat only the user's flags.
func (e *env) connectTo(addr string) (*session.Session, error) {
	return e.openSession(addr, e.isForCluster)
}

// connectToAnyAgent is like env.connect, but may use any agent of the client in every command.
func (e *env) connectToAnyAgent() (*session.Session, error) {
	return e.openSession(e.rpcAddr, true)
}

// openSession returns a session with the agents in namedAddr, or with the agents of the home if namedAddr is empty.
// Unless isForCluster is true, the session calls only the first agent.
func (e *env) openSession(namedAddr string, isForCluster bool) (*session.Session, error) {
	if e.timeout <= 0 {
		return nil, fmt.Errorf("%w: --timeout %s: want a positive duration", session.ErrUsage, e.timeout)
	}
	if e.isHandlerWithoutClient() {
		return nil, errHandlerHasNoClient
	}
	home, err := e.home()
	if err != nil {
		return nil, err
	}
	operator, err := home.LoadClient(time.Now())
	if err != nil {
		return nil, e.explainMissingClient(home, err)
	}
	e.warnOfClientEnd(operator, time.Now())
	addr, from, err := e.agentAddress(home, namedAddr, operator.RPCAddr)
	if err != nil {
		return nil, err
	}
	shown := firstAgentOf(addr)
	if from != "" {
		shown += " (" + from + ")"
	}
	agents := addr
	if !isForCluster {
		agents = firstAgentOf(addr)
	} else if namedAddr == "" {
		if agents, err = homedir.WithFurtherAgents(operator, addr); err != nil {
			return nil, fmt.Errorf("%w: %w", session.ErrUsage, err)
		}
	}
	if err := e.trySSHKey(home); err != nil {
		return nil, err
	}
	agent := client.New(operator, agents)
	agent.Timeout, private.Edit(agent).DialTimeout = e.timeout, e.dialTimeout
	agent.Busy = func(reason string, pause time.Duration) {
		e.warn(fmt.Sprintf("the agent is busy (%s); the same event is fired again in %v", term.SafeText(reason), pause))
	}
	isOwn := isLocalAddress(addr) && namedAddr == "" && !home.HasClientAlone()
	s := &session.Session{
		Client: agent, Operator: operator, Agents: agents,
		Addr: shown, IsLocalAgent: isOwn,
		IsClientOnly: home.HasClientAlone(), OwnSocket: e.ownSocket,
	}
	e.reportSkippedAgents(s)
	return s, nil
}

// connectWithSocket is like connect. Use it for calls that the agent also allows on its local Unix socket.
// The session uses that socket if the home has no usable client, or if the client is not an admin.
func (e *env) connectWithSocket() (*session.Session, error) {
	s, err := e.connect()
	if err == nil {
		s.UseHostSocket(e.hostSocket)
		return s, nil
	}
	if e.rpcAddr != "" || errors.Is(err, session.ErrUsage) || errors.Is(err, errHandlerHasNoClient) {
		return nil, err
	}
	socket := e.hostSocket()
	wrong := client.CheckSocket(socket)
	if !errors.Is(err, homedir.ErrMissing) && !errors.Is(err, fs.ErrPermission) {
		if wrong != nil {
			return nil, err
		}
		e.warn("the client of this home is not used: " + rpc.ErrorText(err))
	}
	switch {
	case errors.Is(wrong, fs.ErrNotExist):
		if home, unnamed := e.home(); unnamed == nil && home.HasNodeAlone() {
			err = problem.AgentStopped.Wrap(fmt.Errorf("the agent of this host does not run; %w", err),
				"start it: {}, or {}. Root can then call it without a client. If it does not start, run {}",
				problem.Here("systemctl start secgossip"), problem.Here("secgossip agent"),
				problem.Here("secgossip doctor"))
		}
		return nil, err
	case errors.Is(wrong, fs.ErrPermission):
		return nil, problem.New(fmt.Errorf(
			"%w: only root can ask the agent of this host without a client, and the group that local-group names",
			session.ErrForbidden),
			"run this as root; or set local-group in the agent's settings to one of your groups, and restart the "+
				"agent. The group must be able to enter the agent's state directory")
	case wrong != nil:
		return nil, problem.New(fmt.Errorf("%w: %w", session.ErrUnreachable, wrong),
			"start the agent of this host. If it does not start, run {}", problem.Here("secgossip doctor"))
	}
	return e.connectToHost(socket), nil
}

// connectToHost returns a session that calls the local agent through its socket.
func (e *env) connectToHost(socket string) *session.Session {
	agent := client.OpenSocket(socket)
	agent.Timeout = e.timeout
	return &session.Session{Client: agent, Addr: socket}
}

// hostSocket returns the path of the Unix socket of the home's agent.
func (e *env) hostSocket() string {
	home, err := e.home()
	if err != nil {
		home = homedir.InstalledHome
	}
	if e.homeDir == "" && os.Getenv("SECGOSSIP_HOME") == "" {
		if _, err := os.Stat(string(home)); errors.Is(err, fs.ErrNotExist) {
			home = homedir.InstalledHome // this user has no home of their own
		}
	}
	dir, err := settings.StateDirOf(home)
	if err != nil {
		dir = home.StateDir("") // the settings are unreadable or invalid, so try the default
	}
	return dir.Socket()
}

// withSocketSession returns a RunE function that opens a session with connectWithSocket and passes it to f.
func (e *env) withSocketSession(
	f func(cmd *cobra.Command, s *session.Session) error,
) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error {
		return session.Use(e.connectWithSocket, func(s *session.Session) error { return f(cmd, s) })
	}
}

// callAgent connects to the agent as the home's client and runs f within the timeout.
func (e *env) callAgent(ctx context.Context, f func(ctx context.Context, s *session.Session) error) error {
	return e.callWith(ctx, e.connect, f)
}

// callWithSocket is like callAgent, but connects with connectWithSocket. If only the socket reaches the local agent,
// it repeats f there.
func (e *env) callWithSocket(ctx context.Context, f func(ctx context.Context, s *session.Session) error) error {
	err := e.callWith(ctx, e.connectWithSocket, f)
	if own := e.socketAfter(err); own != nil {
		return e.callWith(ctx, func() (*session.Session, error) { return own, nil }, f)
	}
	return err
}

// socketAfter returns a session through the host socket if err shows that the local agent was evicted, or listens on
// an address that only its flags name, or that a trust list has ended the home's client. Otherwise it returns nil. The
// socket is safe, because only the local agent can own it.
func (e *env) socketAfter(err error) *session.Session {
	isElsewhere := errors.Is(err, errno.ConnRefused) && e.ownSocket() != ""
	isEnded := session.IsAnyOf(err, pki.ErrRevoked, pki.ErrNotListed) || e.isOwnClientEnded(err)
	if !isElsewhere && !isEnded || e.rpcAddr != "" {
		return nil
	}
	socket := e.hostSocket()
	if client.CheckSocket(socket) != nil {
		return nil
	}
	return e.connectToHost(socket)
}

func (e *env) callWith(
	ctx context.Context, open func() (*session.Session, error), f func(ctx context.Context, s *session.Session) error,
) error {
	return session.Use(open, func(s *session.Session) error {
		ctx, cancel := context.WithTimeout(ctx, e.timeout)
		defer cancel()
		return s.ExplainCallError(f(ctx, s))
	})
}

// ownSocket returns the socket of the home's agent if the user may open it and has named no other agent. Otherwise it
// returns an empty string. A call through the socket needs half the time of a call by TLS.
func (e *env) ownSocket() string {
	if e.rpcAddr != "" || os.Getenv(serfAddrVariable) != "" || e.timeout <= 0 { // e.connect reports an invalid timeout
		return ""
	}
	home, err := e.home()
	// Another address on this host may belong to a second agent, or to a tunnel.
	if err != nil || home.HasClientAlone() || cmp.Or(home.ClientRPCAddr(), defaultRPC) != defaultRPC {
		return ""
	}
	// Only the agent of this home listens in the home. If it answers there, the settings need not be read.
	if socket := home.DefaultStateDir().Socket(); client.CheckSocket(socket) == nil {
		return socket
	}
	if socket := e.hostSocket(); client.CheckSocket(socket) == nil {
		return socket
	}
	return ""
}

// connectWithGrant is like connectWithSocket. If the client calls the local agent and has no grant for any of the
// verbs, the session uses only the host socket.
func (e *env) connectWithGrant(verbs ...rpcauth.Verb) (*session.Session, error) {
	s, err := e.connectWithSocket()
	if err != nil || s.Host == nil || s.IsGranted(verbs...) {
		return s, err
	}
	s.Close()
	return e.connectToHost(e.hostSocket()), nil
}

// trySSHKey lets ssh-agent ask its user once, before the timeouts of the network begin.
func (e *env) trySSHKey(home homedir.Home) error {
	if e.hasTriedSSHKey {
		return nil
	}
	e.hasTriedSSHKey = true
	return home.TrySSHKey()
}

// markSSHKeyTried records that the command uses the key in ssh-agent itself, so that trySSHKey does not ask again.
func (e *env) markSSHKeyTried() { e.hasTriedSSHKey = true }
