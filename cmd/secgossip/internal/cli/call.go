package cli

import (
	"context"
	"errors"

	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/host/errno"
	"github.com/secgossip/secgossip/pki"
)

// CallAgent connects to the agent as the home's client and runs f within the timeout.
func (e *Env) CallAgent(ctx context.Context, f func(ctx context.Context, s *session.Session) error) error {
	return e.CallWith(ctx, e.Connect, f)
}

// CallWithSocket is like CallAgent, but connects with ConnectWithSocket. If only the socket reaches the local agent,
// it repeats f there.
func (e *Env) CallWithSocket(ctx context.Context, f func(ctx context.Context, s *session.Session) error) error {
	err := e.CallWith(ctx, e.ConnectWithSocket, f)
	if own := e.SocketAfter(err); own != nil {
		return e.CallWith(ctx, func() (*session.Session, error) { return own, nil }, f)
	}
	return err
}

// SocketAfter returns a session through the host socket if err shows that the local agent was evicted, or listens on
// an address that only its flags name, or that a trust list has ended the home's client. Otherwise it returns nil. The
// socket is safe, because only the local agent can own it.
func (e *Env) SocketAfter(err error) *session.Session {
	isElsewhere := errors.Is(err, errno.ConnRefused) && e.ownSocket() != ""
	isEnded := session.IsAnyOf(err, pki.ErrRevoked, pki.ErrNotListed) || e.isOwnClientEnded(err)
	if !isElsewhere && !isEnded || e.RPCAddr != "" {
		return nil
	}
	socket := e.HostSocket()
	if client.CheckSocket(socket) != nil {
		return nil
	}
	return e.ConnectToHost(socket)
}

// CallWith opens a session with open, runs f within the timeout, and adds a hint to the error of f.
func (e *Env) CallWith(
	ctx context.Context, open func() (*session.Session, error), f func(ctx context.Context, s *session.Session) error,
) error {
	return session.Use(open, func(s *session.Session) error {
		ctx, cancel := context.WithTimeout(ctx, e.Timeout)
		defer cancel()
		return s.ExplainCallError(f(ctx, s))
	})
}
