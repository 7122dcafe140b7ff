package client

import (
	"context"
	"fmt"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/limit/retry"
)

// leavePollInterval is the interval at which LeaveAndStop checks whether the agent has stopped.
const leavePollInterval = 200 * time.Millisecond

// LeaveAndStop makes the agent leave the cluster permanently, and waits until the agent has stopped. It
// polls, because agents of release 0.1 answer Leave before they have left.
func (c *Client) LeaveAndStop(ctx context.Context) error {
	if _, err := c.Leave(ctx, new(secgossipv1.LeaveRequest)); err != nil {
		return err
	}
	for retry.Sleep(ctx, leavePollInterval) {
		if _, err := c.Leave(ctx, new(secgossipv1.LeaveRequest)); err != nil && ctx.Err() == nil {
			if c.isClosed() {
				return ErrClosed // the agent may still be leaving
			}
			return nil
		}
	}
	return fmt.Errorf("the agent is still leaving: %w", ctx.Err())
}
