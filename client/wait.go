package client

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/rpcauth"
)

// minResumedWait is the minimum time for hosts to confirm an event after the client has switched agents.
const minResumedWait = time.Second

// WaitOptions holds the options of WaitWith. The zero value selects the behavior of Wait.
type WaitOptions struct {
	// Limit is the maximum waiting time. Zero means 5 minutes, the default lifetime of an event.
	Limit time.Duration

	// SkipHandlers ends the wait when the hosts have received the event. These hosts then have StateUnknown.
	SkipHandlers bool

	// OnChange, if not nil, is called on the calling goroutine when the state of a host changes.
	OnChange func(HostResult)

	// OnNotice, if not nil, is called on the calling goroutine with each Notice about a host.
	OnNotice func(node string, notice Notice)
}

// Notice is a fact about a host that its HostResult does not show.
type Notice int

const (
	// HostDown means that the host has failed or left before its handlers have finished. The wait continues, because
	// the host may return with a result.
	HostDown Notice = iota + 1

	// NoNotes means that the runs have succeeded without notes, such as a write that the sandbox has refused. Older
	// hosts never report that.
	NoNotes
)

// Wait waits until the handlers of all target hosts have finished an event from Fire, but at most 5 minutes. It
// returns a result for each target host, ordered by name. The list is empty if no host matches the event.
//
// A failed handler or an absent host is not an error, so check each [HostResult]. If ctx ends or a call fails, Wait
// returns the results so far with the error. The error is io.EOF if the agent stops. A client with several agents
// continues at any of them instead. The grant for the event is sufficient.
func (c *Client) Wait(ctx context.Context, event Event) ([]HostResult, error) {
	return c.WaitWith(ctx, event, WaitOptions{})
}

// WaitWith is like Wait, with options. If the event has only an ID, it waits for the handlers of all live hosts.
func (c *Client) WaitWith(ctx context.Context, event Event, options WaitOptions) ([]HostResult, error) {
	id, err := hex.DecodeString(event.ID)
	if err != nil || len(id) != len(outcome.ID{}) {
		return nil, fmt.Errorf("invalid event id %q: pass a result of Fire", event.ID)
	}
	limit := min(max(cmp.Or(options.Limit, rpcauth.DefaultEventLife), time.Millisecond), rpcauth.MaxEventLife)
	w := &eventWait{
		client: c, hosts: make(map[string]HostResult), onChange: options.OnChange, deadline: time.Now().Add(limit),
		onNotice: options.OnNotice,
	}
	if w.isForAllHosts = len(event.Signed) == 0 && !options.SkipHandlers; !w.isForAllHosts {
		err = w.waitWithFailover(ctx, func(isResumed bool) error {
			if isResumed {
				// The lost agent may not have forwarded the event, so send it again. Agents refuse a duplicate.
				request := &secgossipv1.FireEventRequest{Event: event.Signed}
				_, _ = rpc.CallWithTimeout(ctx, c.timeout(), c.FireEvent, request)
				limit = max(time.Until(w.deadline), minResumedWait)
			}
			return w.awaitReceipts(ctx, event.Signed, limit)
		})
	}
	if err == nil && !options.SkipHandlers {
		err = w.waitWithFailover(ctx, func(bool) error { return w.awaitHandlers(ctx, outcome.ID(id)) })
	}
	if err != nil && ctx.Err() != nil {
		err = ctx.Err()
	}
	byName := func(a, b HostResult) int { return cmp.Compare(a.Node, b.Node) }
	return slices.SortedFunc(maps.Values(w.hosts), byName), c.replaceErrorIfClosed(err)
}

// eventWait holds the state of one call of WaitWith.
type eventWait struct {
	client   *Client
	hosts    map[string]HostResult
	onChange func(HostResult)
	onNotice func(node string, notice Notice)
	deadline time.Time

	isForAllHosts bool // the targets of the event are unknown
}

// waitWithFailover calls wait. If the client has several agents, it calls wait again after the loss of an agent.
func (w *eventWait) waitWithFailover(ctx context.Context, wait func(isResumed bool) error) error {
	if w.client.failover == nil {
		return wait(false)
	}
	isResumed := false
	return new(reconnector).repeat(ctx, w.deadline, func() (bool, error) {
		defer func() { isResumed = true }()
		return false, wait(isResumed)
	})
}

// setResult stores the result of a host, and reports a new state.
func (w *eventWait) setResult(result HostResult) {
	before := w.hosts[result.Node]
	w.hosts[result.Node] = result
	if result.State != before.State && w.onChange != nil {
		w.onChange(result)
	}
}

// awaitReceipts waits until every live target has confirmed the event, or until limit has passed.
func (w *eventWait) awaitReceipts(ctx context.Context, signed []byte, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit+w.client.timeout())
	defer cancel()
	stream, err := w.client.FollowEvent(ctx,
		&secgossipv1.FollowEventRequest{Event: signed, TimeoutMs: uint64(limit.Milliseconds())})
	if err != nil {
		return err
	}
	defer stream.Close()
	setStates := func(nodes []string, state string) {
		for _, node := range nodes {
			if w.hosts[node].State != StateUnknown { // an earlier agent may have reported the confirmation
				w.setResult(HostResult{Node: node, State: state})
			}
		}
	}
	for {
		batch, err := stream.Receive()
		if err != nil {
			return replaceErrorIfStopped(err, "the agent stopped before the hosts had confirmed the event")
		}
		setStates(batch.GetTargets(), StateWaiting)
		setStates(batch.GetConfirmed(), StateUnknown)
		if summary := batch.GetSummary(); summary != nil {
			setStates(summary.GetMissing(), StateNotReceived)
			return nil
		}
	}
}
