package client

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/outcome"
	"github.com/secgossip/secgossip/internal/retry"
	"github.com/secgossip/secgossip/rpcauth"
)

// resultPollInterval is the pause between two queries for the results of handlers.
const resultPollInterval = 200 * time.Millisecond

// WaitOptions holds the options of WaitWith. The zero value selects the behavior of Wait.
type WaitOptions struct {
	// Limit is the maximum waiting time. Zero means 5 minutes, the default lifetime of an event.
	Limit time.Duration

	// SkipHandlers ends the wait when the hosts have received the event. These hosts then have StateUnknown.
	SkipHandlers bool

	// OnChange, if not nil, is called on the calling goroutine when the state of a host changes.
	OnChange func(HostResult)
}

// Wait waits until the handlers of all target hosts have finished an event from Fire, but at most 5 minutes. It
// returns a result for each target host, ordered by name. The list is empty if no host matches the event.
//
// A failed handler or an absent host is not an error, so check each [HostResult]. If ctx ends or a call fails, Wait
// returns the results so far with the error. The error is io.EOF if the agent stops. The grant for the event is
// sufficient.
func (c *Client) Wait(ctx context.Context, event Event) ([]HostResult, error) {
	return c.WaitWith(ctx, event, WaitOptions{})
}

// WaitWith is like Wait, with options.
func (c *Client) WaitWith(ctx context.Context, event Event, options WaitOptions) ([]HostResult, error) {
	id, err := hex.DecodeString(event.ID)
	if err != nil || len(id) != len(outcome.ID{}) {
		return nil, fmt.Errorf("invalid event id %q: pass a result of Fire", event.ID)
	}
	limit := min(max(cmp.Or(options.Limit, rpcauth.DefaultEventLife), time.Millisecond), rpcauth.MaxEventLife)
	w := &eventWait{client: c, hosts: make(map[string]HostResult), onChange: options.OnChange, deadline: time.Now().Add(limit)}
	err = w.awaitReceipts(ctx, event.Signed, limit)
	if err == nil && !options.SkipHandlers {
		err = w.awaitHandlers(ctx, outcome.ID(id))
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
	deadline time.Time

	// programs holds the hosts that do not answer and may be Go programs with an older library. It is nil until the
	// members were listed.
	programs map[string]bool
}

// setResult stores the result of a host, and reports a new state.
func (w *eventWait) setResult(now HostResult) {
	before := w.hosts[now.Node]
	w.hosts[now.Node] = now
	if now.State != before.State && w.onChange != nil {
		w.onChange(now)
	}
}

// hasState reports whether any host has one of the states.
func (w *eventWait) hasState(states ...string) bool {
	for _, host := range w.hosts {
		if slices.Contains(states, host.State) {
			return true
		}
	}
	return false
}

// awaitReceipts waits until every live target has confirmed the event, or until limit has passed.
func (w *eventWait) awaitReceipts(ctx context.Context, signed []byte, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit+w.client.timeout())
	defer cancel()
	stream, err := w.client.FollowEvent(ctx, &secgossipv1.FollowEventRequest{Event: signed, TimeoutMs: uint64(limit.Milliseconds())})
	if err != nil {
		return err
	}
	defer stream.Close()
	setStates := func(nodes []string, state string) {
		for _, node := range nodes {
			w.setResult(HostResult{Node: node, State: state})
		}
	}
	for {
		batch, err := stream.Receive()
		if isAgentStopError(err) {
			return fmt.Errorf("the agent stopped before the hosts had confirmed the event%.0w", io.EOF)
		}
		if err != nil {
			return err
		}
		setStates(batch.GetTargets(), StateWaiting)
		setStates(batch.GetConfirmed(), StateUnknown)
		if summary := batch.GetSummary(); summary != nil {
			setStates(summary.GetMissing(), StateNotReceived)
			return nil
		}
	}
}

// awaitHandlers polls the hosts that received the event until their handlers have finished or the deadline has passed.
func (w *eventWait) awaitHandlers(ctx context.Context, id outcome.ID) error {
	if !w.hasState(StateUnknown) {
		return nil
	}
	for {
		isDoubtful, err := w.askHosts(ctx, id)
		if err != nil {
			return err
		}
		if !isDoubtful && !w.hasState(StateUnknown, StateRunning) || !time.Now().Before(w.deadline) {
			return nil
		}
		if w.programs == nil && w.hasState(StateUnknown) {
			w.findOlderLibraryHosts(ctx)
		}
		if !retry.Sleep(ctx, resultPollInterval) {
			return ctx.Err()
		}
	}
}

// askHosts asks all hosts once for their results. isDoubtful reports whether a host has newly reported no handler. The
// host may have answered before it matched the event to its handlers, so the caller asks once more.
func (w *eventWait) askHosts(ctx context.Context, id outcome.ID) (isDoubtful bool, err error) {
	query := rpcauth.QueryRequest{
		Name: rpcauth.OutcomeQuery, Payload: outcome.EncodeQuestion([]outcome.ID{id}), Ack: len(w.programs) > 0,
		Timeout: min(w.client.timeout(), progressTimeout),
	}
	var reachedPrograms []string
	vanished := make(map[string]bool)
	_, err = w.client.Ask(ctx, query, QueryCallbacks{Replied: func(r Reply) {
		before, isTarget := w.hosts[r.Node]
		if !isTarget || before.State == StateNotReceived {
			return
		}
		counts, err := outcome.DecodeAnswer(r.Payload, 1)
		if r.Kind != Answer || err != nil {
			if w.programs[r.Node] {
				reachedPrograms = append(reachedPrograms, r.Node)
			}
			return
		}
		if resultOf(r.Node, counts[0]).hasVanished(before) {
			vanished[r.Node], isDoubtful = true, true
			return
		}
		now := resultOf(r.Node, counts[0]).mergeEarlier(before)
		isDoubtful = isDoubtful || now.State != before.State && (now.State == StateNoHandler || now.State == StateRestarted)
		w.setResult(now)
	}})
	for _, node := range reachedPrograms {
		if err == nil && w.hosts[node].State == StateUnknown {
			w.setResult(HostResult{Node: node, State: StateNoHandler})
		}
	}
	if err == nil {
		err = w.resolveVanished(ctx, vanished)
	}
	return isDoubtful, err
}

// findOlderLibraryHosts records the hosts that do not answer and may be Go programs with an older library. If the client may
// not list members, it finds none.
func (w *eventWait) findOlderLibraryHosts(ctx context.Context) {
	w.programs = make(map[string]bool)
	members, _ := w.client.Members(ctx, MemberFilter{})
	for _, m := range members {
		if w.hosts[m.GetName()].State == StateUnknown && outcome.MayBeOlderProgram(m.GetProtocol(), m.GetRelease()) {
			w.programs[m.GetName()] = true
		}
	}
}
