package rotations

import (
	"context"
	"testing"

	"github.com/secgossip/secgossip/internal/test/lab"
)

// Threat N17: no event is lost or duplicated while the epochs change.
func TestNoEventIsLostWhileRealAgentsRotate(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		newCluster(t, 1, 1).fireAndRotate(20, 1)
		return
	}
	newCluster(t, 1, 2).fireAndRotate(200, 3)
}

// fireAndRotate fires events at the second node while the first node rotates at least the given number of
// times. It checks that every node receives every event exactly once.
func (c *cluster) fireAndRotate(events, rotations int) {
	c.Helper()
	var listeners []*listener
	for _, n := range c.nodes {
		listeners = append(listeners, c.listen(n))
	}
	m := c.newEventSender(c.nodes[1])
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	var fired []string
	done := make(chan error, 1)
	go func() {
		for range events {
			id, err := m.fireEvent(ctx)
			if err != nil {
				done <- err
				return
			}
			fired = append(fired, id)
		}
		done <- nil
	}()
	for firing, count := true, 0; firing || count < rotations; count++ {
		c.mustRotate(c.nodes[0])
		select {
		case err := <-done:
			c.must(err)
			firing = false
		default:
		}
	}
	c.await(lab.Patience, func(context.Context) error {
		for _, l := range listeners {
			if err := l.check(fired); err != nil {
				return err
			}
		}
		return nil
	})
	for _, l := range listeners {
		l.end()
	}
}
