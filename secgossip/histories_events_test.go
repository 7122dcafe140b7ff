package secgossip

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/secgossip/secgossip/rpcauth"
)

const (
	// historyMaxPayloads is the number of large payloads that a host stores, of which one client may use
	// three quarters. The client fires fewer than that within MinPayloadEvictionAge.
	historyMaxPayloads = 20
	payloadEvery       = 4200 * time.Millisecond

	// loopPause is the pause of a script that fires in a loop.
	loopPause = 600 * time.Millisecond
)

// historyClients fires events and records their results.
type historyClients struct {
	h      *history
	client *client

	mu          sync.Mutex
	firedEvents []*firedEvent
}

// firedEvent holds an event and the result that its client got.
type firedEvent struct {
	name       string
	size       int // length of the payload
	firedAt    time.Time
	origin     *historyHost
	isAccepted bool
	refusal    error // the error of Fire; nil if accepted, or if the client got no result
}

func newHistoryClients(h *history) *historyClients {
	return &historyClients{h: h, client: h.c.client("memo", "event:*")}
}

// plan schedules events at random times. Some have a large payload.
func (c *historyClients) plan() {
	random := c.h.rng
	for at := c.h.randomDuration(time.Second); at < historyLength; at += c.h.randomDuration(3 * time.Second) {
		host, size, limit := c.h.anyHost(), random.IntN(200), c.h.randomDuration(3*time.Second)
		c.h.addBackground(at, func() { c.fire(host, size, limit) })
	}
	for at := c.h.randomDuration(payloadEvery); at < historyLength; at += payloadEvery {
		host, size, limit := c.h.anyHost(), rpcauth.MaxEventPayload+1+random.IntN(3000), c.h.randomDuration(3*time.Second)
		c.h.addBackground(at, func() { c.fire(host, size, limit) })
	}
}

// add records a new event, and returns it with a unique payload.
func (c *historyClients) add(by *historyHost, size int) (*firedEvent, []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	number := len(c.firedEvents) + 1
	payload := testPayload(number, max(size, 8))
	e := &firedEvent{name: fmt.Sprintf("e%d", number), size: len(payload), firedAt: time.Now(), origin: by}
	c.firedEvents = append(c.firedEvents, e)
	return e, payload
}

// fire fires an event at a host if it is running, and waits for receipts for up to limit.
func (c *historyClients) fire(at *historyHost, size int, limit time.Duration) {
	if at.node == nil {
		return
	}
	node, run := at.node, at.run
	e, payload := c.add(at, size)
	raw, beside := c.client.signEvent(e.name, func(r *rpcauth.EventRequest) { r.Payload = payload })
	c.h.calls.Go(func() {
		_, err := node.FireLarge(raw, beside, c.client.publicKey())
		c.recordResult(e, run, err)
		ctx, cancel := context.WithTimeout(c.h.context, limit)
		defer cancel()
		_, _ = node.Follow(ctx, raw, c.client.publicKey(), nil, func(string) error { return nil })
	})
}

// fireTwo fires two events with FireAll, which uses the accept queue.
func (c *historyClients) fireTwo(at *historyHost) {
	if at.node == nil {
		return
	}
	node, run := at.node, at.run
	var events []*firedEvent
	var raws [][]byte
	for range 2 {
		e, payload := c.add(at, 0)
		events, raws = append(events, e), append(raws, c.client.sign(e.name, string(payload)))
	}
	c.h.calls.Go(func() {
		for i, err := range node.FireAll(raws, c.client.publicKey()) {
			c.recordResult(events[i], run, err)
		}
	})
}

// recordResult stores the result of firing an event. A node that was killed meanwhile gives no result.
func (c *historyClients) recordResult(e *firedEvent, run *run, err error) {
	if run.isKilled() || errors.Is(err, context.Canceled) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	e.isAccepted, e.refusal = err == nil, err
}

// deliveryProblems describes the accepted events that did not run exactly once, and the refused events that
// ran. It ignores events that were fired after end. Events whose payload exceeds longest may still be
// missing.
func (c *historyClients) deliveryProblems(hosts []*historyHost, end time.Time, longest int) (problems []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.firedEvents {
		if e.firedAt.After(end) {
			break
		}
		for _, m := range hosts {
			ran, twice := m.handlers.runStatus(e.name)
			var problem string
			switch {
			case ran && e.refusal != nil:
				problem = fmt.Sprintf("was refused (%v), and ran on %s", e.refusal, m.name)
			case twice && m.mustRun(e):
				problem = "came twice to the handlers of " + m.name
			case !ran && e.isAccepted && e.size <= longest && m.mustRun(e):
				problem = "was accepted, and did not run on " + m.name
			default:
				continue
			}
			problems = append(problems, fmt.Sprintf("event %s of %d bytes, fired at %s after %.2f s, %s",
				e.name, e.size, e.origin.name, e.firedAt.Sub(c.h.begin).Seconds(), problem))
		}
	}
	return problems
}

// mustRun reports whether a host must run an accepted event. That is the case if it was a member, and if the
// clocks of the host and the origin have been correct since.
func (m *historyHost) mustRun(e *firedEvent) bool {
	return m.joinedAt.Load().Add(2*time.Second).Before(e.firedAt) && !e.firedAt.Before(m.clockCorrectSince) && !e.firedAt.Before(e.origin.clockCorrectSince)
}

// handlers simulates the handlers of one host. It remembers the started events, even if the node is killed.
type handlers struct {
	host *historyHost

	mu            sync.Mutex
	isBusy        bool
	node          *Node   // nil while the node starts
	waitingEvents []Event // events of the current run that have not started
	handledEvents map[string]bool
	duplicates    map[string]bool // events that one run of the node delivered twice
}

func newHandlers(m *historyHost) *handlers {
	return &handlers{host: m, handledEvents: make(map[string]bool), duplicates: make(map[string]bool)}
}

// handlerObserver passes user events to handlers, and all other calls to the recorder.
type handlerObserver struct {
	*recorder
	handlers        *handlers
	run             *run
	deliveredEvents map[string]bool
}

// observe returns the observer for a new run of the node. It drops the waiting events, which the node must
// deliver again.
func (r *handlers) observe(run *run) *handlerObserver {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.node, r.waitingEvents = nil, nil
	return &handlerObserver{r.host.observations, r, run, make(map[string]bool)}
}

func (r *handlers) connect(n *Node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.node = n
	r.beginLocked()
}

func (o *handlerObserver) UserEvent(e Event) {
	if o.run.isKilled() {
		return
	}
	r := o.handlers
	r.mu.Lock()
	defer r.mu.Unlock()
	if o.deliveredEvents[e.Name] {
		r.duplicates[e.Name] = true
	}
	o.deliveredEvents[e.Name] = true
	r.waitingEvents = append(r.waitingEvents, e)
	r.beginLocked()
}

// beginLocked starts the waiting events and acknowledges them, unless the handlers are busy.
func (r *handlers) beginLocked() {
	if r.isBusy || r.node == nil {
		return
	}
	for _, e := range r.waitingEvents {
		r.handledEvents[e.Name] = true
		r.node.Acknowledge(e.Key())
	}
	r.waitingEvents = nil
}

func (r *handlers) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isBusy = true
}

func (r *handlers) resume() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isBusy = false
	r.beginLocked()
}

func (r *handlers) runStatus(event string) (ran, twice bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.handledEvents[event], r.duplicates[event]
}
