package await

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/agent/inbox"
	"github.com/secgossip/secgossip/internal/reply"
	"github.com/secgossip/secgossip/internal/runs/question"
	"github.com/secgossip/secgossip/rpcauth"
)

// lightHost is a host without a node. It holds answers with a real Holder.
type lightHost struct {
	holder *inbox.Holder
	ctx    context.Context // ends with the present run of the agent
	stop   context.CancelFunc

	isDone, isFull, isDeaf, isAbsent bool
	queries, replies                 int
}

// lightCluster implements Agent. Each query reaches all hosts, as gossip does.
type lightCluster struct {
	t       *testing.T
	heldErr error // the agent's error for a held query

	mu      sync.Mutex
	hosts   map[string]*lightHost
	changes chan Change
}

func newLightCluster(t *testing.T, size int) *lightCluster {
	c := &lightCluster{t: t, hosts: make(map[string]*lightHost), changes: make(chan Change, 8)}
	for i := range size {
		h := &lightHost{holder: inbox.NewHolder()}
		h.ctx, h.stop = context.WithCancel(t.Context())
		c.hosts[fmt.Sprint("n", i)] = h
	}
	return c
}

// changeAfter changes a host after a delay.
func (c *lightCluster) changeAfter(delay time.Duration, name string, change func(*lightHost)) {
	time.AfterFunc(delay, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		change(c.hosts[name])
		c.hosts[name].holder.Notify()
	})
}

func finish(h *lightHost) { h.isDone = true }

func (c *lightCluster) liveNames() (names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, h := range c.hosts {
		if !h.isAbsent {
			names = append(names, name)
		}
	}
	return names
}

func (c *lightCluster) Ask(ctx context.Context, q Question,
	onStart func([]string), onReply func(reply.Reply),
) error {
	if q.IsHeld && c.heldErr != nil {
		return c.heldErr
	}
	timeout := silenceLimit
	if q.IsHeld {
		timeout = question.HoldTimeout
	}
	targets := c.liveNames()
	if len(q.Nodes) > 0 && len(q.Nodes) <= rpcauth.MaxQueryNodes {
		targets = slices.DeleteFunc(targets, func(name string) bool { return !slices.Contains(q.Nodes, name) })
	}
	onStart(targets)
	replies := make(chan reply.Reply, 3*len(targets))
	c.mu.Lock()
	for _, h := range c.hosts {
		h.queries++
	}
	for _, name := range targets {
		if h := c.hosts[name]; !h.isDeaf {
			go c.answer(h.ctx, name, q.IsHeld && !h.isFull, replies)
		}
	}
	c.mu.Unlock()
	end := time.After(timeout)
	for left := len(targets); left > 0; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-end:
			return nil
		case r := <-replies:
			if r.Kind == reply.Answer {
				left--
			}
			onReply(r)
		}
	}
	return nil
}

func (c *lightCluster) answer(ctx context.Context, name string, isHeld bool, replies chan<- reply.Reply) {
	ctx, cancel := context.WithTimeout(ctx, question.HoldTimeout)
	defer cancel()
	h := c.hosts[name]
	state := func() reply.Kind {
		c.mu.Lock()
		defer c.mu.Unlock()
		if h.isDone {
			return reply.Answer
		}
		return reply.Running
	}
	send := func(kind reply.Kind) {
		replies <- reply.Reply{Node: name, Kind: kind, Payload: []byte{byte(state())}}
		c.mu.Lock()
		defer c.mu.Unlock()
		h.replies++
	}
	if !isHeld || h.holder.Hold(ctx, [32]byte{}, state, send) {
		send(reply.Answer)
	}
}

func (c *lightCluster) FollowChanges(ctx context.Context, onChange func(Change)) error {
	onChange(Change{Started: c.liveNames()})
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case change := <-c.changes:
			onChange(change)
		}
	}
}

// cost returns the highest numbers of queries and of signed replies of the named hosts, or of all hosts.
func (c *lightCluster) cost(names ...string) (queries, replies int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, h := range c.hosts {
		if len(names) == 0 || slices.Contains(names, name) {
			queries, replies = max(queries, h.queries), max(replies, h.replies)
		}
	}
	return queries, replies
}

// wait waits for all hosts like a client. It returns the tracker and the duration.
func (c *lightCluster) wait(limit time.Duration) (*lightTracker, time.Duration) {
	tracker := &lightTracker{begin: time.Now(), pending: map[string]bool{}, runningAt: map[string]time.Duration{}}
	for name := range c.hosts {
		tracker.pending[name] = true
	}
	err := Wait(c.t.Context(), c, tracker, NewLimit(limit))
	if err == nil {
		err = Poll(c.t.Context(), c, tracker)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return tracker, time.Since(tracker.begin)
}

// lightTracker implements Tracker. The payload of a reply is the state of the host.
type lightTracker struct {
	begin     time.Time
	pending   map[string]bool
	runningAt map[string]time.Duration // when each host was first reported as running
}

func (k *lightTracker) Pending() []string                      { return slices.Collect(maps.Keys(k.pending)) }
func (*lightTracker) NoteChange(context.Context, Change) error { return nil }

func (k *lightTracker) NoteReply(r reply.Reply) bool {
	if reply.Kind(r.Payload[0]) == reply.Answer {
		delete(k.pending, r.Node)
	} else if _, isKnown := k.runningAt[r.Node]; !isKnown {
		k.runningAt[r.Node] = time.Since(k.begin)
	}
	return true
}
