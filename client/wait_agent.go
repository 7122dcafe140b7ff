package client

import (
	"context"
	"errors"
	"fmt"
	"io"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/runs/await"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

// waitAgent implements await.Agent for one built-in query.
type waitAgent struct {
	client *Client
	query  rpcauth.QueryRequest // name, payload and, for a value, its number as LTime
	value  string               // name of the awaited value, if any
}

// Ask implements await.Agent.
func (a waitAgent) Ask(ctx context.Context, q await.Question, onStart func([]string, bool), onReply func(Reply)) error {
	req := a.query
	req.Nodes, req.Ack, req.Timeout = q.Nodes, q.Ack && req.Name == rpcauth.OutcomeQuery, outcome.HoldTimeout
	if !q.IsHeld {
		req.Timeout, req.LTime = min(a.client.timeout(), progressTimeout), 0
	}
	_, err := a.client.queryAgent(ctx, req, QueryCallbacks{Replied: onReply}, onStart)
	if errors.Is(err, ErrQuery) && len(req.Nodes) > 0 { // the names do not fit into a query
		req.Nodes = nil
		_, err = a.client.queryAgent(ctx, req, QueryCallbacks{Replied: onReply}, onStart)
	}
	return a.endWaitIfLost(err)
}

// endWaitIfLost makes await.Wait end if the agent is lost and other agents remain. The caller then waits at
// another agent.
func (a waitAgent) endWaitIfLost(err error) error {
	if a.client.failover != nil && isConnectionLost(err) {
		return fmt.Errorf("%w%.0w", err, io.EOF)
	}
	return err
}

// FollowChanges implements await.Agent.
func (a waitAgent) FollowChanges(ctx context.Context, onChange func(await.Change)) error {
	stream, err := a.client.FollowChanges(ctx, &secgossipv1.FollowChangesRequest{Value: a.value})
	if err != nil {
		return err
	}
	defer stream.Close()
	for {
		change, err := stream.Receive()
		if err != nil {
			return a.endWaitIfLost(replaceErrorIfStopped(err, "the agent stopped before the hosts had finished"))
		}
		onChange(await.Change{Started: change.GetStarted(), Absent: change.GetAbsent()})
	}
}
