package client

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/rpc"
)

const (
	// reconnectPause is the pause before a call is repeated.
	reconnectPause = 250 * time.Millisecond

	// rejoinTime is how long the client waits for absent hosts after a lost connection. The agent may have
	// restarted, and then needs this time to find the other members.
	rejoinTime = 15 * time.Second
)

// reconnector repeats the calls of one long operation after a lost connection. The zero value is ready for use.
type reconnector struct{ lostAt time.Time }

// repeat calls try until the agent answers or the deadline passes. try reports whether hosts are absent from
// its result. For rejoinTime after a lost connection, repeat also retries such a result.
func (r *reconnector) repeat(ctx context.Context, deadline time.Time, try func() (hasAbsent bool, err error)) error {
	for {
		hasAbsent, err := try()
		if isConnectionLost(err) {
			r.lostAt = time.Now()
		} else if err != nil || !hasAbsent || time.Since(r.lostAt) > rejoinTime {
			return err
		}
		if !time.Now().Before(deadline) || !retry.Sleep(ctx, reconnectPause) {
			return cmp.Or(ctx.Err(), err)
		}
	}
}

// isConnectionLost reports whether a call failed because the agent stopped or is unreachable. It is false
// after Close.
func isConnectionLost(err error) bool { return rpc.IsConnectionLost(err) && !errors.Is(err, ErrClosed) }
