package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/runs/outcome"
	"github.com/secgossip/secgossip/internal/runs/question"
)

func TestTimeoutOfBuiltinQueriesGrowsWithTheCluster(t *testing.T) {
	const second = time.Second
	for name, tc := range map[string]struct {
		hosts                   uint32
		clientTimeout, deadline time.Duration
		isHeld, hasFixedTimeout bool
		want                    time.Duration
	}{
		"small cluster":          {199, 10 * second, time.Hour, false, false, 5 * second},
		"large cluster":          {1000, 10 * second, time.Hour, false, false, 8 * second},
		"limit of the client":    {4096, 10 * second, time.Hour, false, false, 8 * second},
		"patient client":         {4096, time.Minute, time.Hour, false, false, 25 * second},
		"deadline of the caller": {1000, 10 * second, 5 * second, false, false, 4 * second},
		"held query":             {1000, time.Hour, time.Hour, true, false, question.HoldTimeout},
		"chosen by a program":    {1000, 10 * second, time.Hour, false, true, 5 * second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), tc.deadline)
			defer cancel()
			c := &conversation{client: &Client{Timeout: tc.clientTimeout}, hasFixedTimeout: tc.hasFixedTimeout}
			req := question.Report{IDs: []outcome.ID{{1}}, IsHeld: tc.isHeld}.Request()
			got := c.fitTimeout(ctx, req, &secgossipv1.PrepareQueryResponse{Alive: tc.hosts}).Timeout
			if got != tc.want {
				t.Errorf("%s: got %v, want %v", name, got, tc.want)
			}
		})
	}
}

func TestLongTimeoutEndsBeforeTheDeadlineOfTheCaller(t *testing.T) {
	const second = time.Second
	for deadline, want := range map[time.Duration]time.Duration{time.Hour: 8 * second, 5 * second: 4 * second} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), deadline)
			defer cancel()
			c := &conversation{client: &Client{Timeout: 10 * second}}
			got := c.fitTimeout(ctx, question.Jobs{}.Request(), &secgossipv1.PrepareQueryResponse{Alive: 3}).Timeout
			if got != want {
				t.Errorf("with a deadline in %v: got %v, want %v", deadline, got, want)
			}
		})
	}
}
