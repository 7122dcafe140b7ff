package rpc

import (
	"context"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/limit/retry"
)

const (
	// comparisonWait is how long a reader waits for an agent to compare its values. It allows a sync between continents.
	comparisonWait = 3 * time.Second

	// comparisonPollInterval is the pause between two calls in that time.
	comparisonPollInterval = 100 * time.Millisecond
)

// AwaitComparedValues calls list until the agent has compared its values with a keeper, and returns the last result. It
// waits for at most comparisonWait, and at most half of the time until the deadline of ctx.
func AwaitComparedValues(
	ctx context.Context, list func() (*secgossipv1.ListValuesResponse, error),
) (*secgossipv1.ListValuesResponse, error) {
	limit := comparisonWait
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		listed, err := list()
		if err != nil || !listed.GetStarting() || !retry.Sleep(waiting, comparisonPollInterval) {
			return listed, err
		}
	}
}
