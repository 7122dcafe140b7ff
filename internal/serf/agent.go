// Package serf answers what Serf's clients ask by the calls of an agent of ours. Its records
// are those of Serf's RPC: their fields have the names that they have there.
package serf

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/rpcauth"
)

// Agent is an agent as Serf's clients know it.
type Agent struct {
	client  *client.Client
	timeout time.Duration // of each call that is no stream
}

// New returns the agent that a client calls.
func New(client *client.Client) Agent { return Agent{client, callTimeout} }

// WithTimeout returns the same agent with a limit for each call that is no stream. Without it that is a minute.
func (a Agent) WithTimeout(limit time.Duration) Agent { return Agent{a.client, limit} }

// callTimeout is that minute. Serf's clients wait for ever.
const callTimeout = time.Minute

// Event fires an event.
func (a Agent) Event(ctx context.Context, name string, payload []byte, coalesce bool) error {
	if len(payload) > rpcauth.MaxLargePayload {
		return fmt.Errorf("user event exceeds configured limit of %d bytes before encoding", rpcauth.MaxLargePayload)
	}
	_, err := a.client.Fire(ctx, rpcauth.EventRequest{Name: name, Payload: payload, Coalesce: coalesce})
	return err
}

// Join joins the cluster by addresses of members, and returns how many of them have
// answered. It fails if none has.
func (a Agent) Join(ctx context.Context, addresses []string) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	answer, err := a.client.Join(ctx, &secgossipv1.JoinRequest{Addresses: addresses})
	if err != nil || answer.GetContacted() > 0 {
		return int(answer.GetContacted()), err
	}
	var failures []error
	for _, f := range answer.GetFailures() {
		failures = append(failures, fmt.Errorf("%s: %s", f.GetAddress(), f.GetReason()))
	}
	return 0, errors.Join(failures...)
}

// Leave makes the agent leave the cluster and stop.
func (a Agent) Leave(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	return a.client.LeaveAndStop(ctx)
}

// ForceLeave marks a failed member as left, or forgets it. As in Serf it succeeds if there is
// no such member, and if it is alive, which refutes it.
func (a Agent) ForceLeave(ctx context.Context, node string, prune bool) error {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	_, err := a.client.Remove(ctx, node, prune)
	if errors.Is(err, client.ErrNoMember) || connect.CodeOf(err) == connect.CodeFailedPrecondition {
		return nil
	}
	return err
}

// Tags sets and deletes tags of the agent's node. A name that is in both is set.
func (a Agent) Tags(ctx context.Context, set map[string]string, deleted []string) error {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	req := &secgossipv1.UpdateTagsRequest{Set: set}
	for _, name := range deleted {
		if _, both := set[name]; !both {
			req.Delete = append(req.Delete, name)
		}
	}
	_, err := a.client.UpdateTags(ctx, req)
	return err
}

// Message is an error without the code that it came with.
func Message(err error) string {
	var answer *connect.Error
	if errors.As(err, &answer) && answer.IsRemote() && answer.Message() != "" {
		return answer.Message()
	}
	return err.Error()
}
