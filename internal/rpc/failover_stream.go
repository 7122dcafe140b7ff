package rpc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// streamCheckInterval is how often an event stream checks its agent. Most checks only read the latest probes.
const streamCheckInterval = 5 * time.Second

// ErrAgentLeft is returned by an event stream if the Failover has left the stream's isolated or evicted agent. A new
// stream goes to another agent.
var ErrAgentLeft = errors.New("the client has changed to another agent")

// eventStream is a call of StreamEvents that ends with ErrAgentLeft. Such a stream may be the client's only call for
// months, and an isolated agent keeps it open without sending the events of the cluster.
type eventStream struct {
	*routedCall
	cancel    context.CancelCauseFunc
	isWatched bool
}

func newEventStream(call *routedCall) *eventStream {
	s := &eventStream{routedCall: call}
	call.ctx, s.cancel = context.WithCancelCause(call.ctx)
	return s
}

// Receive implements connect.ClientStream.
func (s *eventStream) Receive(response any) error {
	err := s.routedCall.Receive(response)
	if err != nil {
		s.cancel(nil)
		if cause := context.Cause(s.ctx); errors.Is(cause, ErrAgentLeft) {
			return connect.NewError(connect.CodeUnavailable, cause.Error()).WithCause(cause)
		}
		return err
	}
	if !s.isWatched { // after the first response, the call stays with its agent
		s.isWatched = true
		s.failover.watchAgent(s.ctx, s.agent, s.cancel)
	}
	return nil
}

// Close implements connect.ClientStream.
func (s *eventStream) Close() error {
	defer s.cancel(nil)
	return s.routedCall.Close()
}

// watchAgent checks an agent in the background until ctx ends or the Failover closes. If a stream should leave that
// agent, watchAgent passes the reason to cancel.
func (f *Failover) watchAgent(ctx context.Context, a *agentState, cancel context.CancelCauseFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ctx.Err() != nil {
		return
	}
	f.probes.Go(func() {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		defer context.AfterFunc(f.ctx, stop)()
		for retry.Sleep(ctx, streamCheckInterval) {
			if reason := f.findReasonToLeave(ctx, a); reason != nil {
				cancel(fmt.Errorf("left the agent %s: %w%.0w", a.Label, reason, ErrAgentLeft))
				return
			}
		}
	})
}

// findReasonToLeave returns an error if an agent is evicted or isolated, and a new call would go to a better agent.
func (f *Failover) findReasonToLeave(ctx context.Context, a *agentState) error {
	chosen, err := f.chooseAgent(ctx, func(*agentState) error { return nil })
	if err != nil || chosen == a {
		return nil
	}
	if _, err := a.Verify(); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if a.isIsolated && !chosen.isIsolated {
		return errIsolated
	}
	return nil
}
