package client

import (
	"context"
	"sync"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/rpcauth"
)

// clockRefreshInterval is how long the agent's clock of events is believed to go on by itself. Other
// clients may fire events meanwhile, with a clock that is ahead of ours.
const clockRefreshInterval = 100 * time.Millisecond

// eventClock is the agent's clock of events, as this client knows it.
type eventClock struct {
	mu        sync.Mutex
	fetchedAt time.Time
	next      uint64
	canBatch  bool          // one signature may be for several events
	request   *clockRequest // nil: none is under way
}

// clockRequest asks the agent for its clock, once for all callers that wait.
type clockRequest struct {
	done chan struct{} // closed when the agent has answered or err is set
	err  error
}

// fetchTime asks the agent for its clock, unless that was a moment ago. It reports whether one
// signature may be for several events.
func (k *eventClock) fetchTime(ctx context.Context, c *Client) (together bool, err error) {
	k.mu.Lock()
	if time.Since(k.fetchedAt) < clockRefreshInterval {
		defer k.mu.Unlock()
		return k.canBatch, nil
	}
	request := k.request
	if request == nil {
		request = &clockRequest{done: make(chan struct{})}
		if !c.sendTasks.runTask(func() { k.requestTime(request, c) }) {
			k.mu.Unlock()
			return false, ErrClosed
		}
		k.request = request
	}
	k.mu.Unlock()
	select {
	case <-request.done:
	case <-ctx.Done():
		return false, ctx.Err()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.canBatch, request.err
}

// requestTime sends a request. Its context is the client's, because it goes on when one of several callers gives up.
func (k *eventClock) requestTime(request *clockRequest, c *Client) {
	var answer *secgossipv1.PrepareEventResponse
	// A problem with the token is reported before the agent is asked.
	_, err := c.signingToken(c.ctx, time.Now())
	if err == nil {
		err = c.callWithinTimeout(c.ctx, func(ctx context.Context) (err error) {
			answer, err = c.PrepareEvent(ctx, new(secgossipv1.PrepareEventRequest))
			return err
		})
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil {
		k.fetchedAt, k.next, k.canBatch = time.Now(), max(k.next, answer.GetLtime()), answer.GetTogether()
	}
	request.err, k.request = err, nil
	close(request.done)
}

// reserveTimes returns the Lamport time of the first of so many events that are fired now: later than
// all that the agent has seen, and than all that this client has fired.
func (k *eventClock) reserveTimes(now time.Time, count int) uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	ltime := rpcauth.LamportTime(now, k.next)
	k.next = ltime + uint64(count)
	return ltime
}
