package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/rpcauth"
)

var (
	// ErrRolloutStopped is returned if a rollout ends early, usually because a host did not succeed.
	ErrRolloutStopped = errors.New("the rollout stopped")

	// ErrRolloutOvertaken is returned if a later value or event has stopped a rollout. It wraps ErrRolloutStopped.
	ErrRolloutOvertaken = fmt.Errorf("%w because of another client", ErrRolloutStopped)
)

// StateNotStarted is the state of a live host that a stopped rollout has not reached.
const StateNotStarted = "not started"

// RolloutOptions holds the options of FireRolling and SetRolling.
type RolloutOptions struct {
	// Hosts is the number of hosts in each step, at most rpcauth.MaxEventNodes. Zero means 1.
	Hosts int

	// Limit is the maximum waiting time of each step. Zero means 5 minutes.
	Limit time.Duration

	// OnChange, if not nil, is called on the calling goroutine when the state of a host changes. The first state of a
	// host is StateWaiting.
	OnChange func(RolloutHost)
}

// Rollout is the result of FireRolling or SetRolling.
type Rollout struct {
	Hosts []RolloutHost // all targets, ordered by name

	// Value is the stored value of the name when the rollout ended, or nil. ReplacedValue is the value that SetRolling
	// has replaced, or nil.
	Value, ReplacedValue *secgossipv1.Value
}

// RolloutHost is the result of a rollout on one host. A host without a step has StateNotStarted,
// StateOff or StateNoAnswer.
type RolloutHost struct {
	HostResult
	EventID  string        // event of the host's step; empty without a step
	Duration time.Duration // from the start of the step to the present state

	// IsOlder reports whether the host's agent is too old to count its step as a run of the value. That host
	// runs its handler again when the value is stored.
	IsOlder bool
}

// FireRolling runs an event on a few hosts at a time, in the order of their names. Each step fires one event.
// The next step begins when the handlers have succeeded. Hosts that join or return during the rollout are
// included. Hosts that stay down receive no event, and cause no error. The client needs only the grant for
// the event.
//
// FireRolling returns ErrRolloutStopped if a host ends its step in a state other than StateDone or
// StateNoHandler. It returns ErrRolloutOvertaken in two cases:
//   - Another client sets a value with the event's name.
//   - A finished host that handles set:NAME receives that event with a different payload.
//
// After a lost connection, FireRolling retries for up to options.Limit. With an error, it also returns the
// partial results.
func (c *Client) FireRolling(ctx context.Context, req rpcauth.EventRequest, options RolloutOptions) (Rollout, error) {
	if err := req.Check(); err != nil {
		return Rollout{}, fmt.Errorf("%w: %w", ErrEvent, err)
	}
	r := &rollout{client: c, request: req, options: options}
	return r.result(r.takeSteps(ctx))
}

// SetRolling runs the handlers for a text as FireRolling does, and then stores the value for hosts that join or return
// later. No host runs twice. Each handler for set:NAME must also have the filter user:NAME.
//
// The errors are those of FireRolling and Set, or a *home.Problem if a host cannot take part. After
// ErrRolloutStopped, the value is not stored, and the hosts keep the text that they have.
func (c *Client) SetRolling(ctx context.Context, name string, text []byte, options RolloutOptions) (Rollout, error) {
	if err := (rpcauth.ValueRequest{Name: name, Text: text}).Check(); err != nil {
		return Rollout{}, fmt.Errorf("%w: %w", ErrValue, err)
	}
	step := rpcauth.EventRequest{Name: name, Payload: text}
	r := &rollout{client: c, request: step, options: options, isForValue: true}
	err := r.takeSteps(ctx)
	if err == nil && !r.isStoredByOther() {
		err = r.storeValue(ctx)
	}
	return r.result(err)
}

// rollout holds the state of one call of FireRolling or SetRolling.
//
// A rollout reserves two Lamport times at its start: begin for the value, and the next time for all steps.
// Any later value or event therefore overrides the rollout on every host. Hosts also count their step as a
// run of the value.
type rollout struct {
	client     *Client
	request    rpcauth.EventRequest
	options    RolloutOptions
	isForValue bool

	connection reconnector
	begin      uint64
	hosts      map[string]RolloutHost
	eventTimes map[string]uint64 // Lamport time of each host's latest event, up to and including its step

	first, present, replaced *secgossipv1.Value // values of the name at the start, now, and before storeValue
}

func (r *rollout) result(err error) (Rollout, error) {
	byName := func(a, b RolloutHost) int { return cmp.Compare(a.Node, b.Node) }
	hosts := slices.SortedFunc(maps.Values(r.hosts), byName)
	return Rollout{Hosts: hosts, Value: r.present, ReplacedValue: r.replaced}, r.client.replaceErrorIfClosed(err)
}

func (r *rollout) deadline() time.Time {
	return time.Now().Add(cmp.Or(r.options.Limit, rpcauth.DefaultEventLife))
}

// listHosts returns the sorted names of the hosts that have one of the states.
func (r *rollout) listHosts(states ...string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.hosts)), func(node string) bool {
		return !slices.Contains(states, r.hosts[node].State)
	})
}

// takeSteps runs steps until the event has reached every live target.
func (r *rollout) takeSteps(ctx context.Context) error {
	size := cmp.Or(r.options.Hosts, 1)
	if size < 1 || size > rpcauth.MaxEventNodes {
		return fmt.Errorf("%w: steps of %d hosts: want 1 to %d", ErrEvent, size, rpcauth.MaxEventNodes)
	}
	if err := r.reserveTimes(ctx); err != nil {
		return err
	}
	for {
		answers, err := r.awaitTargets(ctx)
		if err == nil {
			err = r.checkHosts(answers)
		}
		next := r.listHosts(StateNotStarted)
		if err != nil || r.isStoredByOther() {
			return err
		}
		if len(next) == 0 {
			return stoppedAtError(r.listHosts(StateNoAnswer))
		}
		next = next[:min(len(next), size)]
		if err := r.takeStep(ctx, next, answers); err != nil {
			return err
		}
		if err := r.checkStep(ctx, next, answers); err != nil {
			return err
		}
	}
}

// reserveTimes reads the present value, and reserves the Lamport times of the rollout.
func (r *rollout) reserveTimes(ctx context.Context) error {
	clock := &r.client.clock
	_, err := r.readValue(ctx)
	if err == nil {
		_, err = clock.fetchTime(ctx, r.client)
	}
	r.first, r.begin = r.present, clock.reserveTimes(clock.issueTime(), 2)
	r.hosts, r.eventTimes = make(map[string]RolloutHost), make(map[string]uint64)
	return err
}

// takeStep fires the event for some hosts, and waits for their handlers.
func (r *rollout) takeStep(ctx context.Context, nodes []string, answers valueAnswers) error {
	begun, deadline := time.Now(), r.deadline()
	event, err := r.fireStep(ctx, nodes, deadline)
	if event.ID == "" {
		return err
	}
	setResult := func(result HostResult) {
		host := r.hosts[result.Node]
		if !slices.Contains(nodes, result.Node) || host.HostResult == result || host.IsOK() {
			return
		}
		isNewState := host.State != result.State
		host.HostResult, host.EventID, host.Duration = result, event.ID, time.Since(begun)
		r.hosts[host.Node] = host
		if isNewState && r.options.OnChange != nil {
			r.options.OnChange(host)
		}
	}
	for _, node := range nodes {
		r.eventTimes[node] = max(event.LTime, answers[node].GetRollout().GetEventLtime())
		setResult(HostResult{Node: node, State: StateWaiting})
	}
	if err != nil {
		return err
	}
	return r.connection.repeat(ctx, deadline, func() (bool, error) {
		wait := WaitOptions{Limit: max(time.Until(deadline), time.Millisecond), OnChange: setResult}
		results, err := r.client.WaitWith(ctx, event, wait)
		for _, result := range results {
			setResult(result)
		}
		return len(r.listHosts(StateWaiting, StateNotReceived)) > 0, err
	})
}

// fireStep fires the event of a step. After a lost connection it sends the same event again, which hosts accept once.
func (r *rollout) fireStep(ctx context.Context, nodes []string, deadline time.Time) (event Event, err error) {
	req := r.request
	req.Nodes, req.Coalesce, req.LTime = nodes, false, r.begin+1
	err = r.connection.repeat(ctx, deadline, func() (_ bool, err error) {
		if event.ID == "" {
			event, err = r.client.fireAt(ctx, req, r.client.clock.issueTime())
			return false, err
		}
		if _, err = r.client.sendEvent(ctx, event, req.Payload); connect.CodeOf(err) == connect.CodeAlreadyExists {
			err = nil
		}
		return false, err
	})
	return event, err
}

// storeValue stores the value with the Lamport time of the rollout's start. A keeper therefore refuses the
// value if another client has set a newer value meanwhile.
func (r *rollout) storeValue(ctx context.Context) error {
	if len(r.listHosts(StateDone)) == 0 {
		return noHandlerError(r.request.Name)
	}
	req := rpcauth.ValueRequest{Name: r.request.Name, Text: r.request.Payload, Number: r.valueNumber()}
	var answer *secgossipv1.SetValueResponse
	var refusal error
	err := r.connection.repeat(ctx, r.deadline(), func() (bool, error) {
		answer, _, refusal = r.client.sendValueRequest(ctx, req)
		if connect.CodeOf(refusal) == connect.CodeFailedPrecondition {
			return true, nil // the keepers may be among the absent hosts
		}
		return false, refusal
	})
	if err = cmp.Or(err, refusal); err != nil {
		return fmt.Errorf("the steps have succeeded, but the value could not be stored: %w", err)
	}
	if r.present, r.replaced = answer.GetValue(), answer.GetFormer(); len(r.present.GetText()) == 0 {
		r.present = nil // another client has unset the value meanwhile
	}
	if answer.GetAccepted() || r.isStoredByOther() {
		return nil
	}
	return valueChangedError(r.request.Name)
}

// valueNumber returns the number of the rollout's value. The number exceeds r.begin only if a wrong clock
// gave the previous value a higher number.
func (r *rollout) valueNumber() uint64 { return max(r.begin, r.first.GetNumber()+1) }
