package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"strings"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/internal/settings"
	"github.com/secgossip/secgossip/pki"
)

// session is an operator's connection to one agent.
type session struct {
	*client.Client
	operator *home.Client // nil: this host asks its own agent
	addr     string       // as errors show it
	timeout  time.Duration

	isLocalAgent bool           // the agent is that of the home, on this host
	host         *client.Client // it, through its socket, if that is used beside the client
}

// connect reads the client of the home and prepares calls to the agent.
func (e *env) connect() (*session, error) {
	if e.timeout <= 0 {
		return nil, fmt.Errorf("%w: --timeout %s: want more than nothing", errUsage, e.timeout)
	}
	if e.isHandlerWithoutClient() {
		return nil, errHandlerHasNoClient
	}
	at, err := e.home()
	if err != nil {
		return nil, err
	}
	operator, err := at.LoadClient(time.Now())
	if err != nil {
		return nil, err
	}
	addr, from, err := e.agentAddress(at, operator.RPCAddr)
	if err != nil {
		return nil, err
	}
	shown := addr
	if from != "" {
		shown += " (" + from + ")"
	}
	agent := client.New(operator, addr)
	agent.Timeout = e.timeout
	agent.Busy = func(reason string, pause time.Duration) {
		e.warn(fmt.Sprintf("the agent is busy (%s); the same event is fired again in %v", safeText(reason), pause))
	}
	isOwn := e.rpcAddr == "" && !at.HasClientAlone() && isLocalAddress(addr)
	return &session{Client: agent, operator: operator, addr: shown, timeout: e.timeout, isLocalAgent: isOwn}, nil
}

// connectWithSocket is connect for what a host may ask its own agent without a client. Where there is no
// client, or one that may do less, it calls the agent through its socket.
func (e *env) connectWithSocket() (*session, error) {
	s, err := e.connect()
	if err == nil {
		s.useHostSocket(e.hostSocket())
		return s, nil
	}
	if e.rpcAddr != "" || errors.Is(err, errUsage) || errors.Is(err, errHandlerHasNoClient) {
		return nil, err
	}
	socket := e.hostSocket()
	wrong := client.CheckSocket(socket)
	if !errors.Is(err, home.ErrMissing) && !errors.Is(err, fs.ErrPermission) {
		if wrong != nil {
			return nil, err
		}
		e.warn("the client of this home is not used: " + errorText(err))
	}
	switch {
	case errors.Is(wrong, fs.ErrNotExist):
		if at, unnamed := e.home(); unnamed == nil && at.HasNodeAlone() {
			err = &home.Problem{
				Err:  fmt.Errorf("the agent of this host does not run; %w", err),
				Next: "start it: `systemctl start secgossip`, or `secgossip agent`. Root can then look at it without a client. `secgossip doctor` says what keeps it from starting",
			}
		}
		return nil, err
	case errors.Is(wrong, fs.ErrPermission):
		return nil, &home.Problem{
			Err:  fmt.Errorf("%w: only root can ask the agent of this host without a client, and the group that local-group names", errForbidden),
			Next: "run this as root; or name a group that you are in by local-group in the agent's settings, and restart it",
		}
	case wrong != nil:
		return nil, &home.Problem{Err: fmt.Errorf("%w: %w", errUnreachable, wrong), Next: "start the agent of this host; `secgossip doctor` says what keeps it from starting"}
	}
	return e.connectToHost(socket), nil
}

// connectToHost prepares calls to the agent of this host through its socket.
func (e *env) connectToHost(socket string) *session {
	agent := client.OfHost(socket)
	agent.Timeout = e.timeout
	return &session{Client: agent, addr: socket, timeout: e.timeout}
}

// hostSocket is the socket of the agent of the home.
func (e *env) hostSocket() string {
	at, err := e.home()
	if err != nil {
		at = home.InstalledHome
	}
	if e.homeDir == "" && os.Getenv("SECGOSSIP_HOME") == "" {
		if _, err := os.Stat(string(at)); errors.Is(err, fs.ErrNotExist) {
			at = home.InstalledHome // this user has none
		}
	}
	dir, err := settings.StateDirOf(at)
	if err != nil {
		dir = at.StateDir("") // the settings are not ours to read, or are wrong: the agent runs by earlier ones
	}
	return dir.Socket()
}

// callAgent runs one call to the agent within the timeout.
func (e *env) callAgent(ctx context.Context, f func(ctx context.Context, s *session) error) error {
	return e.callWith(ctx, e.connect, f)
}

// callWithSocket is call for what connectToLook is for.
func (e *env) callWithSocket(ctx context.Context, f func(ctx context.Context, s *session) error) error {
	err := e.callWith(ctx, e.connectWithSocket, f)
	if own := e.socketIfEvicted(err); own != nil {
		return e.callWith(ctx, func() (*session, error) { return own, nil }, f)
	}
	return err
}

// socketIfEvicted returns a session by the socket of this host if err is that the agent of this host was evicted. The
// agent can say why, and nobody else has that socket.
func (e *env) socketIfEvicted(err error) *session {
	socket := e.hostSocket()
	if !errors.Is(err, pki.ErrRevoked) && !errors.Is(err, pki.ErrNotListed) || e.rpcAddr != "" || client.CheckSocket(socket) != nil {
		return nil
	}
	return e.connectToHost(socket)
}

func (e *env) callWith(ctx context.Context, open func() (*session, error), f func(ctx context.Context, s *session) error) error {
	s, err := open()
	if err != nil {
		return err
	}
	defer s.Close()
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()
	err = f(ctx, s)
	if connect.CodeOf(err) == connect.CodeUnauthenticated && s.AwaitRenewal() {
		err = f(ctx, s) // nothing was done before
	}
	return s.explainCallError(err)
}

// explainCallError says what an error of a call means to the operator: who did not
// answer, or why the agent, which gives no reasons to strangers, may have
// refused.
func (s *session) explainCallError(err error) error {
	var answer *connect.Error
	if !errors.As(err, &answer) {
		return err
	}
	if answer.IsRemote() {
		switch answer.Code() {
		case connect.CodeUnauthenticated:
			return s.explainRefusal(err)
		case connect.CodeCanceled: // not by us: then there is no answer
			return s.stoppedError()
		}
		return err
	}
	var transport *url.Error
	var broken *net.OpError // of a stream that was open
	switch {
	case isRefusedHandshake(err):
		return fmt.Errorf("%w: the agent at %s does not accept this client's certificate: %w", errForbidden, s.addr, rootCause(err))
	case errors.Is(err, client.ErrOtherNode):
		return fmt.Errorf("%w: %w", errUnreachable, rootCause(err)) // with what to do
	case errors.Is(err, pki.ErrRevoked), errors.Is(err, pki.ErrNotListed):
		return &home.Problem{
			Err:  fmt.Errorf("%w: %s: do not believe what answers there: %w", errUnreachable, s.addr, rootCause(err)),
			Next: "call another agent by --rpc-addr. If the host is yours again, enroll it anew: `keeper: secgossip invite NAME` on a keeper",
		}
	case errors.Is(err, pki.ErrExpired), errors.Is(err, pki.ErrNotYetValid):
		return &home.Problem{
			Err: fmt.Errorf("%w: the agent at %s runs, but the cluster does not accept its node: %w", errUnreachable, s.addr, rootCause(err)),
			Next: "until 30 days after its end a keeper renews its certificate: the log there says what is missing. Later, " +
				"enroll that host again: `keeper: secgossip invite NAME` on a keeper, and `other: secgossip enroll` there once its home is moved away. If the date here is wrong, set the clock",
		}
	case errors.Is(err, pki.ErrRootReplaced):
		return &home.Problem{
			Err:  fmt.Errorf("%w: %s: %w", errUnreachable, s.addr, rootCause(err)),
			Next: "its agent does not know the new root yet. Have it read its home again: `systemctl reload secgossip` on that host, or SIGHUP",
		}
	case errors.Is(err, pki.ErrSignerRevoked):
		return &home.Problem{
			Err:  fmt.Errorf("%w: %s: %w", errUnreachable, s.addr, rootCause(err)),
			Next: "another keeper gives it a new certificate within a minute: try again then",
		}
	case isUntrustedCertificate(err):
		return &home.Problem{
			Err: fmt.Errorf("%w: %s has no valid certificate of this cluster: %w", errUnreachable, s.addr, rootCause(err)),
			Next: "another cluster's agent may listen there, or bundle.pem in your home is another cluster's; " +
				"name the right agent by --rpc-addr",
		}
	case errors.Is(err, io.ErrUnexpectedEOF):
		return s.stoppedError()
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("%w: no answer from %s within %s", errUnreachable, s.addr, s.timeout)
	case errors.As(err, &transport), errors.As(err, &broken), answer.Code() == connect.CodeUnavailable:
		err = fmt.Errorf("%w: %s: %w", errUnreachable, s.addr, rootCause(err))
	default:
		return err
	}
	return &home.Problem{
		Err:  err,
		Next: "is the agent running, and is this its RPC address? name another by --rpc-addr",
	}
}

// stoppedError says that the agent ended in the middle of a call.
func (s *session) stoppedError() error {
	return &home.Problem{
		Err:  fmt.Errorf("%w: %s ended before its answer was complete", errStopped, s.addr),
		Next: "its log says why. What was begun may have been done: `secgossip status` and `secgossip keys list` show how things stand",
	}
}

// explainRefusal adds what we can see ourselves to an agent's refusal.
func (s *session) explainRefusal(err error) error {
	next := "the agent says why in its log: look for \"rpc audit\""
	if s.operator == nil {
		return err
	}
	if problem := s.operator.CheckToken(time.Now()); problem != nil {
		next = problem.Error()
		if hint := hintOf(problem); hint != "" {
			next += "; " + hint
		}
	}
	return &home.Problem{Err: err, Next: next}
}

// rootCause is the error below the layers of Connect and HTTP, which only repeat the
// code and the address.
func rootCause(err error) error {
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Err
	}
	var answer *connect.Error
	if errors.As(err, &answer) && answer.Unwrap() != nil {
		err = answer.Unwrap()
	}
	var transport *url.Error
	if errors.As(err, &transport) {
		return transport.Err
	}
	return err
}

// isRefusedHandshake reports whether the agent turned our certificate away. Under
// TLS 1.3 that comes after our side of the handshake, as the answer to the first
// request, and HTTP keeps only its text.
func isRefusedHandshake(err error) bool {
	return strings.Contains(err.Error(), "remote error: tls:")
}

// isUntrustedCertificate reports whether we turned the agent's certificate away.
func isUntrustedCertificate(err error) bool {
	for _, refusal := range []error{pki.ErrForeign, pki.ErrProfile, pki.ErrMismatch} {
		if errors.Is(err, refusal) {
			return true
		}
	}
	return false
}
