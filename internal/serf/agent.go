// Package serf implements the operations of Serf's RPC protocol on top of a secgossip agent.
//
// Agent wraps a client.Client, and converts requests and results to Serf's types. The fields of these types
// have Serf's names, because they are encoded on the wire.
//
// The subpackages build on this package: command is Serf's command line, and proxy is Serf's RPC server.
// Package config translates Serf's settings.
package serf

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect/v2"
	"github.com/hashicorp/go-msgpack/v2/codec"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/client"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/rpcauth"
)

// Agent offers Serf's operations on a secgossip agent.
type Agent struct {
	client  *client.Client
	timeout time.Duration // limit for each call, except for streams
}

// New returns an Agent that makes its calls through client.
func New(client *client.Client) Agent { return Agent{client, callTimeout} }

// WithTimeout returns a copy of a with a different timeout for calls other than streams. The default is one minute.
func (a Agent) WithTimeout(limit time.Duration) Agent { return Agent{a.client, limit} }

// callTimeout is the default timeout of a call. It is long, because Serf's clients have no timeout.
const callTimeout = time.Minute

// Event fires an event.
func (a Agent) Event(ctx context.Context, name string, payload []byte, coalesce bool) error {
	if len(payload) > rpcauth.MaxLargePayload {
		return fmt.Errorf("user event exceeds configured limit of %d bytes before encoding", rpcauth.MaxLargePayload)
	}
	_, err := a.client.Fire(ctx, rpcauth.EventRequest{Name: name, Payload: payload, Coalesce: coalesce})
	return err
}

// Join joins the cluster through the addresses of members, and returns the number of members that answered.
// It fails if no member answered.
func (a Agent) Join(ctx context.Context, addresses []string) (int, error) {
	answer, err := rpc.CallWithTimeout(ctx, a.timeout, a.client.Join, &secgossipv1.JoinRequest{Addresses: addresses})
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

// ForceLeave marks a failed member as left, or deletes it if prune is true. As in Serf, it also succeeds if
// the member is unknown or alive.
func (a Agent) ForceLeave(ctx context.Context, node string, prune bool) error {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	_, err := a.client.Remove(ctx, node, prune)
	if errors.Is(err, client.ErrNoMember) || connect.CodeOf(err) == connect.CodeFailedPrecondition {
		return nil
	}
	return err
}

// Tags sets and deletes tags of the agent's node. If a name is in both arguments, the tag is set.
func (a Agent) Tags(ctx context.Context, set map[string]string, deleted []string) error {
	req := &secgossipv1.UpdateTagsRequest{Set: set}
	for _, name := range deleted {
		if _, both := set[name]; !both {
			req.Delete = append(req.Delete, name)
		}
	}
	_, err := rpc.CallWithTimeout(ctx, a.timeout, a.client.UpdateTags, req)
	return err
}

// Codec returns the MessagePack settings of Serf's RPC, which encode strings and byte slices as different types.
func Codec() *codec.MsgpackHandle { return &codec.MsgpackHandle{WriteExt: true} }
