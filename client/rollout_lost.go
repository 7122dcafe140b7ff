package client

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/secgossip/secgossip/client/internal/await"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/runs/verdict"
)

// This file stops a rollout whose job takes its hosts down after it has succeeded.

const (
	// watchedSteps is the number of latest steps in which a temporary host counts. Later, it was probably scaled in.
	watchedSteps = 2

	// lostHostPause is the time between two checks of the lost hosts.
	lostHostPause = time.Second
)

// noteStep records the hosts of a step that has succeeded.
func (r *rollout) noteStep(nodes []string) {
	r.latestSteps = append(r.latestSteps, nodes)
	r.latestSteps = r.latestSteps[max(0, len(r.latestSteps)-watchedSteps):]
}

// listLostHosts returns the finished hosts that are down, or were silent in the latest survey. It omits a host that has
// left for good or was evicted.
func (r *rollout) listLostHosts() []string {
	latestHosts := slices.Concat(r.latestSteps...)
	return slices.DeleteFunc(r.listHosts(verdict.Done), func(node string) bool {
		if slices.Contains(r.listed.GetTemporaryNodes(), node) {
			return !slices.Contains(latestHosts, node)
		}
		return !r.isSilent[node] && !slices.Contains(r.listed.GetAbsentNodes(), node)
	})
}

// awaitLostHosts waits until no finished host is down, and returns the hosts for the next step. If the limit passes
// first, it returns ErrRolloutStopped. After the last step of an event, it has nothing to hold back.
func (r *rollout) awaitLostHosts(ctx context.Context, next []string) ([]string, error) {
	for limit := r.newLimit(); ; next = r.chooseNextHosts() {
		lost := r.listLostHosts()
		if len(lost) == 0 || (len(next) == 0 && !r.isForValue) || r.checkOrder() != nil || r.isStoredByOther() {
			return next, nil
		}
		for _, node := range lost {
			r.notify(node, FinishedHostDown)
		}
		if err := r.awaitReturn(ctx, limit); err != nil {
			return nil, err
		}
		if err := r.awaitTargets(ctx); err != nil {
			return nil, err
		}
	}
}

// awaitReturn asks only the lost hosts until they are back, or until another client changes the value.
func (r *rollout) awaitReturn(ctx context.Context, limit *await.Limit) error {
	for lost := r.listLostHosts(); len(lost) > 0 && !r.hasValueChanged(); lost = r.listLostHosts() {
		if limit.Left() <= 0 || !retry.Sleep(ctx, lostHostPause) {
			r.markLost(lost)
			return cmp.Or(ctx.Err(), stoppedAtError(lost))
		}
		err := r.repeat(ctx, limit, func() (bool, error) {
			states, _, err := r.pingTargets(ctx, lost)
			if err != nil {
				return false, err
			}
			for _, node := range lost {
				r.isSilent[node] = states[node] == verdict.NoAnswer
			}
			return false, r.readValue(ctx)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// markLost records that the finished hosts among nodes are down.
func (r *rollout) markLost(nodes []string) {
	for _, node := range nodes {
		if host := r.hosts[node]; verdict.State(host.Verdict) == verdict.Done {
			r.hosts[node] = host.withState(verdict.LostAfterStep)
		}
	}
}
