package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/home"
	"github.com/secgossip/secgossip/rpcauth"
)

// ErrEvent says that an event cannot be signed as it is: another try fails as well.
var ErrEvent = errors.New("the event cannot be signed")

// Event is an event that an agent has accepted.
type Event struct {
	ID     string
	LTime  uint64 // its Lamport time
	Signed []byte // for FollowEvent, which tells which hosts have received it
}

// Fire signs an event and hands it to the agent, which sends it to all hosts that the
// event is for. While the agent is busy, Fire sends the same event again, up to 7 times
// within 6.3 s; hosts take it once. It sets the Cluster and LTime of the request.
//
// Many events that are fired at the same time, and that are not coalesced, are taken in ten
// times as fast as one after another: they share signatures and calls.
//
// Errors: ErrEvent; a *home.Problem if the token is not valid or the agent stays busy; and
// those of the API. If the agent was sent the event and did not answer, Fire returns the
// event beside the error: it may have been accepted.
func (c *Client) Fire(ctx context.Context, req rpcauth.EventRequest) (Event, error) {
	if len(req.Payloads) > 0 {
		return Event{}, fmt.Errorf("%w: it has several payloads, which are for FireAll", ErrEvent)
	}
	event, err := c.fire(ctx, req)
	return event, c.orClosed(err)
}

func (c *Client) fire(ctx context.Context, req rpcauth.EventRequest) (Event, error) {
	together, err := c.clock.fetchTime(ctx, c)
	if err != nil {
		return Event{}, err
	}
	if together && !req.Coalesce && len(req.Payload) <= rpcauth.MaxEventPayload {
		if !c.queue.claimSender() {
			fired := c.fireQueued(ctx, []rpcauth.EventRequest{req})[0]
			return fired.Event, fired.Err
		}
		defer c.sendPending()
	}
	return c.fireAlone(ctx, req)
}

// Fired is what became of one event of FireAll: as Fire returns it.
type Fired struct {
	Event
	Err error
}

// FireAll is Fire for many events that differ in nothing but their payloads, which are those of
// the request. Hosts get them in this order.
func (c *Client) FireAll(ctx context.Context, req rpcauth.EventRequest) []Fired {
	reqs, all := make([]rpcauth.EventRequest, len(req.Payloads)), make([]Fired, len(req.Payloads))
	together, err := c.clock.fetchTime(ctx, c)
	for i, payload := range req.Payloads {
		reqs[i] = req
		reqs[i].Payload, reqs[i].Payloads = payload, nil
		together = together && !req.Coalesce && len(payload) <= rpcauth.MaxEventPayload
	}
	if err == nil && together {
		all = c.fireQueued(ctx, reqs)
	}
	for i := range all {
		switch {
		case err != nil:
			all[i].Err = err
		case !together:
			all[i].Event, all[i].Err = c.fire(ctx, reqs[i])
		}
		all[i].Err = c.orClosed(all[i].Err)
	}
	return all
}

// fireAlone fires one event by a call of its own.
func (c *Client) fireAlone(ctx context.Context, req rpcauth.EventRequest) (Event, error) {
	now := time.Now()
	token, err := c.signingToken(ctx, now)
	if err != nil {
		return Event{}, err
	}
	req.Cluster, req.LTime = c.operator.Trust.Cluster(), c.clock.reserveTimes(now, 1)
	signed, err := rpcauth.SignEvent(c.operator.Key, token, req, now)
	if err != nil {
		return Event{}, fmt.Errorf("%w: %w", ErrEvent, err)
	}
	id, err := rpcauth.EventID(signed)
	if err != nil {
		return Event{}, err
	}
	message := &secgossipv1.FireEventRequest{Event: signed}
	if len(req.Payload) > rpcauth.MaxEventPayload {
		message.Payload = req.Payload
	}
	event := Event{ID: id, LTime: req.LTime, Signed: signed}
	err = c.retryWhileBusy(ctx, func() error {
		return c.callWithinTimeout(ctx, func(ctx context.Context) error {
			answer, err := c.FireEvent(ctx, message)
			if err == nil {
				event.LTime = answer.GetLtime()
			}
			return err
		})
	})
	if isRefused(err) {
		return Event{}, err
	}
	return event, err
}

// isRefused reports whether the agent has refused an event. After an internal error, such as a disk that does not answer,
// the event may have been accepted.
func isRefused(err error) bool {
	var answer *connect.Error
	_, busy := errors.AsType[*home.Problem](err)
	return busy || errors.As(err, &answer) && answer.IsRemote() && answer.Code() != connect.CodeInternal
}

func (c *Client) timeout() time.Duration { return cmp.Or(c.Timeout, DefaultTimeout) }

// callWithinTimeout runs one request within the client's timeout.
func (c *Client) callWithinTimeout(ctx context.Context, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout())
	defer cancel()
	return request(ctx)
}

const (
	// busyTries is how often an event is sent to an agent that is busy, and busyPause the
	// first pause between two of them, which doubles: 6.3 s in all.
	busyTries = 7
	busyPause = 100 * time.Millisecond
)

// retryWhileBusy calls fire again as long as the agent answers that it is busy, up to busyTries
// times. That is safe: a node takes an event once, however often it is fired.
func (c *Client) retryWhileBusy(ctx context.Context, fire func() error) error {
	begun := time.Now()
	for try := 1; ; try++ {
		err := fire()
		var answer *connect.Error
		if !errors.As(err, &answer) || !answer.IsRemote() {
			return err
		}
		switch code := answer.Code(); {
		case code == connect.CodeAlreadyExists && try > 1:
			return nil // it had taken it, and was too slow to say so
		case code != connect.CodeResourceExhausted:
			return err
		case try == busyTries:
			return &home.Problem{
				Err:  fmt.Errorf("the agent stayed busy: fired %d times within %v, and it says: %s", try, time.Since(begun).Round(100*time.Millisecond), answer.Message()),
				Next: "the event counts as not sent; fire fewer at a time, or later. `secgossip info` shows event_queue",
			}
		}
		pause := busyPause << (try - 1)
		if c.Busy != nil {
			c.Busy(answer.Message(), pause)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
