package client

import (
	"context"
	"sync"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/rpcauth"
)

// clockRefreshInterval is how long the client reuses the agent's Lamport time. It is short, because other
// clients may advance that time.
const clockRefreshInterval = 100 * time.Millisecond

// maxIssueLead limits how far issueTime moves past the client's clock. It is below the clock skew that hosts allow, so
// that a wrong Lamport time cannot make them refuse the events of a client whose clock is right.
const maxIssueLead = 90 * time.Second

// eventClock is the client's copy of the agent's Lamport clock for events.
type eventClock struct {
	mu        sync.Mutex
	fetchedAt time.Time
	nextTime  uint64
	canBatch  bool          // the agent accepts one signature for several events
	request   *clockRequest // request in progress, or nil
}

// clockRequest is a request for the agent's Lamport time that all waiting callers share.
type clockRequest struct {
	doneCh chan struct{} // closed when the agent has answered or err is set
	err    error
}

// fetchTime fetches the agent's Lamport time, unless the last result is still fresh. It reports whether the
// agent accepts one signature for several events.
func (k *eventClock) fetchTime(ctx context.Context, c *Client) (together bool, err error) {
	k.mu.Lock()
	if time.Since(k.fetchedAt) < clockRefreshInterval {
		defer k.mu.Unlock()
		return k.canBatch, nil
	}
	request := k.request
	if request == nil {
		request = &clockRequest{doneCh: make(chan struct{})}
		if !c.sendTasks.runTask(func() { k.requestTime(request, c) }) {
			k.mu.Unlock()
			return false, ErrClosed
		}
		k.request = request
	}
	k.mu.Unlock()
	select {
	case <-request.doneCh:
	case <-ctx.Done():
		return false, ctx.Err()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.canBatch, request.err
}

// requestTime performs a clockRequest. It uses the client's context, so that the request continues if one
// caller gives up.
func (k *eventClock) requestTime(request *clockRequest, c *Client) {
	var answer *secgossipv1.PrepareEventResponse
	// Report an invalid token before calling the agent.
	_, err := c.signingToken(c.ctx, time.Now())
	if err == nil {
		answer, err = rpc.CallWithTimeout(c.ctx, c.timeout(), c.PrepareEvent, new(secgossipv1.PrepareEventRequest))
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil {
		k.fetchedAt, k.nextTime, k.canBatch = time.Now(), max(k.nextTime, answer.GetLtime()), answer.GetTogether()
	}
	request.err, k.request = err, nil
	close(request.doneCh)
}

// issueTime returns the time at which to sign the next event, usually the present time. A Lamport time may exceed the
// issue time only by rpcauth.MaxLamportAhead. After a client with a fast clock, a client with a slow clock therefore
// needs a later issue time. Otherwise hosts would skip its event as older.
func (k *eventClock) issueTime() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	highest := uint64(now.UnixMilli()) + rpcauth.MaxLamportAhead
	if k.nextTime <= highest || k.nextTime-highest > uint64(maxIssueLead.Milliseconds()) {
		return now
	}
	return now.Add(time.Duration(k.nextTime-highest) * time.Millisecond)
}

// latestTime returns the highest Lamport time that the agent or this client is known to have used.
func (k *eventClock) latestTime() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return max(k.nextTime, 1) - 1
}

// reserveTimes reserves count consecutive Lamport times and returns the first. They are later than the
// agent's last known time and than all earlier events of this client.
func (k *eventClock) reserveTimes(now time.Time, count int) uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	ltime := rpcauth.LamportTime(now, k.nextTime)
	k.nextTime = ltime + uint64(count)
	return ltime
}
