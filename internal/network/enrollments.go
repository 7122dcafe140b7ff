package network

import (
	"context"
	"crypto/sha256"
	"time"

	"github.com/secgossip/secgossip/internal/enrollments"
	"github.com/secgossip/secgossip/internal/retry"
)

// The keepers tell each other whom they have let in, so that each knows it when another one is away. The runner has the
// list of this one.

const (
	// firstExchangeDelay is how long after its start a keeper asks the others, and exchangeEvery how often after that.
	firstExchangeDelay = 10 * time.Second
	exchangeInterval   = 10 * time.Minute
	// exchangeTimeout is how long they may take. Clients wait for it.
	exchangeTimeout = 2 * time.Second
)

// syncEnrollments returns whom all keepers have let in, and by name the keepers that do not say it now.
func (a *agent) syncEnrollments(ctx context.Context) (enrollments.List, []string, error) {
	own, err := a.runner.Exchange(ctx, nil)
	if err != nil {
		return nil, nil, err
	}
	asking, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	lists, silent := a.node.AskEnrollments(asking, sha256.Sum256(own))
	for _, list := range lists {
		if own, err = a.runner.Exchange(ctx, list); err != nil {
			return nil, nil, err
		}
	}
	all, err := enrollments.Parse(own)
	return all, silent, err
}

// serveEnrollments answers another keeper that asks whom this one has let in.
func (a *agent) serveEnrollments(digest [32]byte) ([]byte, error) {
	own, err := a.runner.Exchange(a.ctx, nil)
	if err != nil || sha256.Sum256(own) == digest {
		return nil, err
	}
	return own, nil
}

// syncEnrollmentsLoop asks the other keepers now and then, until the agent stops.
func (a *agent) syncEnrollmentsLoop() {
	for pause := firstExchangeDelay; retry.Sleep(a.ctx, pause); pause = exchangeInterval {
		if !a.mayHaveIssuer() {
			continue // a reload can make this host a keeper
		}
		if _, _, err := a.syncEnrollments(a.ctx); err != nil && a.ctx.Err() == nil {
			a.logger.Warn("cannot update the enrollment list from other keepers", "error", err)
		}
	}
}
