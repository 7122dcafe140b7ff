package client

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"connectrpc.com/connect/v2"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	files "github.com/secgossip/secgossip/internal/home"
	"github.com/secgossip/secgossip/rpcauth"
)

// A signature, a call and a place on each host's disk cost the same for one event and for
// many. So the events that are fired while a call is under way go together with the next one,
// in their order. A single event waits for nobody.

// maxCallSize is how many bytes of signed events one call has, within the 64 KiB that an agent
// reads.
const maxCallSize = 60 << 10

// sendQueue has the events of a client that wait for a call to end.
type sendQueue struct {
	mu        sync.Mutex
	pending   []*pendingEvent
	isSending bool // a call is under way, after which sendNextVolley is called
}

// pendingEvent is an event that goes together with others.
type pendingEvent struct {
	ctx    context.Context
	req    rpcauth.EventRequest
	result Fired         // guarded by volleys.mu until done; its ID is set once it was signed
	done   chan struct{} // closed when the agent has answered
}

// claimSender reports whether no call is under way. The caller makes one then, and calls sendNextVolley.
func (v *sendQueue) claimSender() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.isSending {
		return false
	}
	v.isSending = true
	return true
}

// fireQueued has events fired in their order, and waits for the answers.
func (c *Client) fireQueued(ctx context.Context, reqs []rpcauth.EventRequest) []Fired {
	shots := make([]*pendingEvent, len(reqs))
	for i, req := range reqs {
		shots[i] = &pendingEvent{ctx: ctx, req: req, done: make(chan struct{})}
	}
	c.queue.mu.Lock()
	c.queue.pending = append(c.queue.pending, shots...)
	idle := !c.queue.isSending
	c.queue.mu.Unlock()
	if idle && c.queue.claimSender() {
		c.sendPending()
	}
	all := make([]Fired, len(reqs))
	for i, s := range shots {
		select {
		case <-s.done:
		case <-ctx.Done():
		}
		c.queue.mu.Lock()
		if all[i] = s.result; !s.isFinished() {
			all[i].Err = ctx.Err() // one that was not signed yet never will be
		}
		c.queue.mu.Unlock()
	}
	return all
}

// isFinished reports whether nothing more happens to an event.
func (s *pendingEvent) isFinished() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// finishEvents notes what became of events.
func (v *sendQueue) finishEvents(shots []*pendingEvent, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	finishLocked(shots, err)
}

func finishLocked(shots []*pendingEvent, err error) {
	for _, s := range shots {
		if s.result.Err = err; isRefused(err) {
			s.result.Event = Event{}
		}
		close(s.done)
	}
}

// sendPending begins a call with all events that wait.
func (c *Client) sendPending() {
	c.queue.mu.Lock()
	defer c.queue.mu.Unlock()
	shots := c.queue.pending
	c.queue.pending = nil
	c.queue.isSending = len(shots) > 0 && c.sendTasks.runTask(func() {
		defer c.sendPending()
		c.signAndSend(shots)
	})
	if !c.queue.isSending {
		finishLocked(shots, ErrClosed)
	}
}

// signedBatch is one signature and the events that it is for.
type signedBatch struct {
	raw    []byte
	events []*pendingEvent
}

// signAndSend signs events and hands them to the agent, as many at a time as a call may have.
func (c *Client) signAndSend(shots []*pendingEvent) {
	c.awaitRenewal(c.ctx) // for a token that nodes take
	for salvos := c.signEvents(shots); len(salvos) > 0; {
		count, size := 0, 0
		for count < len(salvos) && (count == 0 || size+len(salvos[count].raw) <= maxCallSize) {
			size += len(salvos[count].raw)
			count++
		}
		c.sendBatches(salvos[:count])
		salvos = salvos[count:]
	}
}

// signEvents signs the events whose callers still wait.
func (c *Client) signEvents(shots []*pendingEvent) (salvos []signedBatch) {
	for len(shots) > 0 {
		count := 1
		for count < len(shots) && canShareSignature(shots[0].req, shots[count].req) {
			count++
		}
		salvos = append(salvos, c.signBatches(shots[:count])...)
		shots = shots[count:]
	}
	return salvos
}

// canShareSignature reports whether one signature can be for both.
func canShareSignature(a, b rpcauth.EventRequest) bool {
	a.Payload = b.Payload
	return reflect.DeepEqual(a, b)
}

func (c *Client) signBatches(shots []*pendingEvent) (salvos []signedBatch) {
	c.queue.mu.Lock()
	var live []*pendingEvent
	req := shots[0].req
	req.Payload = nil
	for _, s := range shots {
		if s.result.Err = s.ctx.Err(); s.result.Err != nil {
			close(s.done)
			continue
		}
		live, req.Payloads = append(live, s), append(req.Payloads, s.req.Payload)
	}
	now := time.Now()
	req.Cluster, req.LTime = c.operator.Trust.Cluster(), c.clock.reserveTimes(now, len(live))
	token, err := files.SigningToken(c.current.Load(), now)
	if err == nil {
		var all []rpcauth.Signed
		if all, err = rpcauth.SignEvents(c.operator.Key, token, req, now); err != nil {
			err = fmt.Errorf("%w: %w", ErrEvent, err)
		}
		for _, signed := range all {
			salvos = append(salvos, signedBatch{signed.Raw, live[:len(signed.IDs)]})
			for i, id := range signed.IDs {
				live[i].result.Event = Event{ID: id, LTime: signed.LTime + uint64(i), Signed: signed.Raw}
			}
			live = live[len(signed.IDs):]
		}
	}
	c.queue.mu.Unlock()
	if err != nil {
		c.queue.finishEvents(live, err)
	}
	return salvos
}

// sendBatches hands events to the agent. While that is busy, it sends those again that it did
// not take.
func (c *Client) sendBatches(salvos []signedBatch) {
	tries := 0
	err := c.retryWhileBusy(c.ctx, func() error {
		tries++
		var message secgossipv1.FireEventsRequest
		for _, s := range salvos {
			message.Events = append(message.Events, s.raw)
		}
		var answer *secgossipv1.FireEventsResponse
		if err := c.callWithinTimeout(c.ctx, func(ctx context.Context) (err error) {
			answer, err = c.FireEvents(ctx, &message)
			return err
		}); err != nil {
			return err
		}
		if len(answer.GetAnswers()) != len(salvos) {
			return errors.New("the agent has answered for other events")
		}
		for _, a := range answer.GetAnswers() {
			err := answerError(a)
			switch code := connect.CodeOf(err); {
			case err == nil, code == connect.CodeAlreadyExists && tries > 1:
				c.queue.finishEvents(salvos[0].events, nil)
			case code == connect.CodeResourceExhausted:
				return err
			case code == connect.CodeFailedPrecondition && len(salvos[0].events) > 1:
				c.fireEach(salvos[0].events)
			default:
				c.queue.finishEvents(salvos[0].events, err)
			}
			salvos = salvos[1:]
		}
		return nil
	})
	for _, s := range salvos {
		c.queue.finishEvents(s.events, err)
	}
}

// fireEach fires events each by itself: a member has just joined that knows no others.
func (c *Client) fireEach(shots []*pendingEvent) {
	for _, s := range shots {
		event, err := c.fireAlone(s.ctx, s.req)
		c.queue.mu.Lock()
		s.result.Event = event
		c.queue.mu.Unlock()
		c.queue.finishEvents([]*pendingEvent{s}, err)
	}
}

// answerError is the error that FireEvent would have returned, nil for an event that was taken.
func answerError(a *secgossipv1.EventAnswer) error {
	if a.GetCode() == "" {
		return nil
	}
	var code connect.Code
	if code.UnmarshalText([]byte(a.GetCode())) != nil {
		code = connect.CodeUnknown
	}
	return connect.NewError(code, a.GetMessage()).WithRemote()
}
