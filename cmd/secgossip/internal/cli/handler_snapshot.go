package cli

import (
	"context"
	"errors"
	"os"

	"github.com/secgossip/secgossip/cmd/secgossip/internal/session"
	"github.com/secgossip/secgossip/internal/problem"
)

// IsHandlerWithoutClient reports whether this command runs in a handler that has no client, and therefore
// cannot call an agent.
func (e *Env) IsHandlerWithoutClient() bool {
	return os.Getenv(session.SnapshotVariable) != "" && e.homeDir == "" && os.Getenv("SECGOSSIP_HOME") == ""
}

// ErrHandlerHasNoClient is returned if a handler without a client runs a command that must call the agent.
var ErrHandlerHasNoClient = problem.New(
	errors.New("this handler has no client, so it can only run `members` and `info`"),
	"set `client` in the handler's settings")

// CallAgentOrSnapshot runs f, which may only list members and get statistics. In a handler without a client, the
// responses come from the agent's snapshot.
func (e *Env) CallAgentOrSnapshot(ctx context.Context, f func(ctx context.Context, s *session.Session) error) error {
	if e.IsHandlerWithoutClient() {
		return e.CallWith(ctx, session.OpenSnapshot, f)
	}
	if socket := e.ownSocket(); socket != "" {
		return e.CallWith(ctx, func() (*session.Session, error) { return e.ConnectToHost(socket), nil }, f)
	}
	return e.CallWithSocket(ctx, f)
}
