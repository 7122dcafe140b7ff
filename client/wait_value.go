package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/runs/await"
	"github.com/secgossip/secgossip/internal/runs/reconcile"
	"github.com/secgossip/secgossip/rpcauth"
)

const (
	// replacedTimeout is how long hosts have to report their progress with a value that was replaced.
	replacedTimeout = 500 * time.Millisecond

	// maxFailureAge is the age above which a reported failure is checked again, because the host repeats the run.
	maxFailureAge = time.Second

	// socketPollInterval is the pause between two calls of a wait on the host socket.
	socketPollInterval = 100 * time.Millisecond
)

// ErrValueReplaced is returned by WaitValue if the name has received another value or was unset.
var ErrValueReplaced = errors.New("another client has replaced the value before all hosts completed it")

// WaitValue waits until no live host is busy with a value from Set or Get, but at most for limit. It returns the same
// entries as Progress. A failed handler or an absent host is not an error, so check each [HostProgress]. With
// ErrValueReplaced, it also returns the entries. If the replacing value has the same text, WaitValue waits for that
// value. After a lost connection, it calls the agent again until limit has passed, and then returns the last error.
func (c *Client) WaitValue(ctx context.Context, value *secgossipv1.Value, limit time.Duration) (
	hosts []HostProgress, err error,
) {
	deadline, wait := time.Now().Add(limit), c.awaitHosts
	if c.operator == nil {
		wait = c.awaitOwnHost
	}
	err = new(reconnector).repeat(ctx, deadline, func() (hasAbsent bool, err error) {
		for {
			hosts, err = wait(ctx, value, deadline)
			if !errors.Is(err, ErrValueReplaced) {
				return slices.ContainsFunc(hosts, func(h HostProgress) bool { return h.State == StateOff }), err
			}
			present, getErr := c.Get(ctx, value.GetName())
			if isConnectionLost(getErr) {
				return false, getErr
			}
			if !bytes.Equal(present.GetText(), value.GetText()) || present.GetId() == value.GetId() {
				return false, err
			}
			value = present
		}
	})
	return hosts, c.replaceErrorIfClosed(err)
}

// awaitOwnHost waits for the host of a Client from OpenSocket, which cannot sign a query.
func (c *Client) awaitOwnHost(ctx context.Context, value *secgossipv1.Value, deadline time.Time) (
	[]HostProgress, error,
) {
	for {
		listed, err := c.listValue(ctx, value.GetName())
		if err != nil {
			return nil, err
		}
		hosts := []HostProgress{newHostProgress(listed.GetNode(), listed.GetProgress(), value)}
		if len(listed.GetValues()) == 0 || listed.GetValues()[0].GetId() != value.GetId() {
			return hosts, ErrValueReplaced
		}
		if !hosts[0].isBusy() || !time.Now().Before(deadline) || !retry.Sleep(ctx, socketPollInterval) {
			return hosts, ctx.Err()
		}
	}
}

// awaitHosts waits for all hosts, as long as the connection lasts.
func (c *Client) awaitHosts(ctx context.Context, value *secgossipv1.Value, deadline time.Time) ([]HostProgress, error) {
	w := &valueWait{client: c, value: value, hosts: make(map[string]HostProgress)}
	query := rpcauth.QueryRequest{Name: rpcauth.ValueQuery, Payload: []byte(value.GetName()), LTime: value.GetNumber()}
	err := await.Wait(ctx, waitAgent{c, query, value.GetName()}, w, deadline)
	switch hasOldFailure := !w.firstFailureAt.IsZero() && time.Since(w.firstFailureAt) > maxFailureAge; {
	case errors.Is(err, ErrValueReplaced):
		hosts, err := c.askProgress(ctx, value, replacedTimeout)
		return hosts, cmp.Or(err, ErrValueReplaced)
	case err != nil:
		return nil, err
	case len(w.hosts) == 0 || len(w.Pending()) > 0 || hasOldFailure || w.lacksHost():
		return c.Progress(ctx, value) // the collected results may be incomplete or outdated
	}
	return slices.SortedFunc(maps.Values(w.hosts), compareProgress), nil
}

// valueWait implements await.Tracker for one call of WaitValue.
type valueWait struct {
	client          *Client
	value           *secgossipv1.Value
	hosts           map[string]HostProgress
	firstFailureAt  time.Time // when a host first reported "failed" or "not run"
	onceAbsentHosts []string  // hosts that were absent at some time
}

// isBusy reports whether the state of the host will change soon.
func (h HostProgress) isBusy() bool {
	busy := []string{reconcile.StateRunning, reconcile.StateStarting, StateOtherValue, StateNoAnswer}
	return slices.Contains(busy, h.State)
}

// Pending implements await.Tracker.
func (w *valueWait) Pending() (names []string) {
	for name, host := range w.hosts {
		if host.isBusy() {
			names = append(names, name)
		}
	}
	return names
}

// NoteReply implements await.Tracker.
func (w *valueWait) NoteReply(r Reply) bool {
	host, isValid := progressOf(r, w.value)
	if isValid && w.hosts[r.Node].isBusy() {
		w.hosts[r.Node] = host
		hasFailed := host.State == reconcile.StateFailed || host.State == reconcile.StateNotRun
		if hasFailed && w.firstFailureAt.IsZero() {
			w.firstFailureAt = time.Now()
		}
	}
	return isValid
}

// NoteUnanswered implements await.Tracker.
func (*valueWait) NoteUnanswered(context.Context, string, bool) {}

// PrepareRound implements await.Tracker.
func (*valueWait) PrepareRound(context.Context) error { return nil }

// NoteChange implements await.Tracker. It returns ErrValueReplaced if the agent stores another value.
func (w *valueWait) NoteChange(ctx context.Context, c await.Change) error {
	listed, err := w.client.listValue(ctx, w.value.GetName())
	if err != nil {
		return err
	}
	return w.applyChange(c, listed)
}

// lacksHost reports whether a host that was absent is missing from w.hosts. That host has left, or the agent
// has not yet reported its return.
func (w *valueWait) lacksHost() bool {
	return slices.ContainsFunc(w.onceAbsentHosts, func(name string) bool { return w.hosts[name].Node == "" })
}

// applyChange updates w.hosts from c and from listed, which may be newer than c.
func (w *valueWait) applyChange(c await.Change, listed *secgossipv1.ListValuesResponse) error {
	w.onceAbsentHosts = slices.Compact(slices.Sorted(slices.Values(
		slices.Concat(w.onceAbsentHosts, c.Absent, listed.GetAbsentNodes()))))
	maps.DeleteFunc(w.hosts, func(_ string, h HostProgress) bool { return h.State == StateOff })
	for _, name := range c.Absent {
		delete(w.hosts, name)
	}
	for _, name := range c.Started {
		w.hosts[name] = HostProgress{Node: name, State: StateNoAnswer}
	}
	for _, name := range listed.GetAbsentNodes() {
		if host, isListed := w.hosts[name]; !isListed || host.State == StateNoAnswer {
			w.hosts[name] = HostProgress{Node: name, State: StateOff}
		}
	}
	for _, name := range listed.GetOlderNodes() {
		if _, isListed := w.hosts[name]; isListed {
			w.hosts[name] = HostProgress{Node: name, State: StateOlder}
		}
	}
	isPresent := len(listed.GetValues()) > 0 && listed.GetValues()[0].GetId() == w.value.GetId()
	if !isPresent && len(w.Pending()) > 0 {
		return ErrValueReplaced
	}
	return nil
}
