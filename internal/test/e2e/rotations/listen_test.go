package rotations

import (
	"context"
	"fmt"
	"sync"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/rpc"
	"github.com/secgossip/secgossip/internal/test/lab"
	"github.com/secgossip/secgossip/rpcauth"
)

// listener counts the events that one agent streams to a client.
type listener struct {
	node   *lab.Node
	cancel context.CancelFunc
	doneCh chan struct{}

	mu         sync.Mutex
	deliveries map[string]int // number of deliveries, by event ID
	dropCount  uint64         // events that the agent dropped because the test read too slowly
	endErr     error
}

// listen opens an event stream at an agent, and returns when the stream is open.
func (c *cluster) listen(n *lab.Node) *listener {
	c.Helper()
	ctx, cancel := context.WithCancel(c.Context())
	l := &listener{node: n, cancel: cancel, doneCh: make(chan struct{}), deliveries: make(map[string]int)}
	client := c.client(n)
	stream, err := client.StreamEvents(ctx, &secgossipv1.StreamEventsRequest{Filters: []string{"user:" + eventName}})
	if err == nil {
		_, err = stream.Receive() // the first message confirms that the stream is open
	}
	if err != nil {
		cancel()
		c.Fatalf("listening at %s: %v", n.Name, err)
	}
	go func() {
		defer close(l.doneCh)
		defer client.Close()
		for {
			batch, err := stream.Receive()
			l.mu.Lock()
			if err != nil {
				l.endErr = err
				l.mu.Unlock()
				return
			}
			l.dropCount += batch.GetDropped()
			for _, record := range batch.GetRecords() {
				l.deliveries[record.GetUser().GetEventId()]++
			}
			l.mu.Unlock()
		}
	}()
	c.Cleanup(l.end)
	return l
}

// end closes the stream. It may be called more than once.
func (l *listener) end() {
	l.cancel()
	<-l.doneCh
}

// check returns an error unless each fired event was received exactly once.
func (l *listener) check(fired []string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	lost, doubled := 0, 0
	for _, id := range fired {
		switch l.deliveries[id] {
		case 0:
			lost++
		case 1:
		default:
			doubled++
		}
	}
	switch {
	case l.dropCount > 0:
		return lab.MarkFinal(fmt.Errorf("%d events at %s were not read in time", l.dropCount, l.node.Name))
	case doubled > 0:
		return lab.MarkFinal(fmt.Errorf("%d of %d events came more than once at %s", doubled, len(fired), l.node.Name))
	case lost > 0:
		return fmt.Errorf("%d of %d events have not come at %s (stream: %v)", lost, len(fired), l.node.Name, l.endErr)
	}
	return nil
}

const eventName = "story"

// eventSender fires events at one agent.
type eventSender struct {
	*cluster
	client *rpc.Client
	token  []byte
}

func (c *cluster) newEventSender(at *lab.Node) *eventSender {
	c.Helper()
	token, err := rpcauth.ParseTokenText(c.operator.Token)
	c.must(err)
	client := c.client(at)
	c.Cleanup(client.Close)
	return &eventSender{c, client, token}
}

// fireEvent fires one event and returns its id.
func (m *eventSender) fireEvent(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	now := time.Now()
	event, err := rpcauth.SignEvent(m.operator.Key, m.token, rpcauth.EventRequest{
		Cluster: m.operator.Trust.Cluster(), Name: eventName, LTime: uint64(now.UnixMilli()), Payload: []byte("a payload of some size"),
	}, now)
	if err != nil {
		return "", err
	}
	answer, err := m.client.FireEvent(ctx, &secgossipv1.FireEventRequest{Event: event})
	return answer.GetEventId(), err
}
