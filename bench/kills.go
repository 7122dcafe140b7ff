package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const lookEvery = 50 * time.Millisecond

// measureKills kills each agent once, and measures the time until no other agent lists it as alive. It polls the
// agents, because event streams coalesce member events.
func measureKills(ctx context.Context, s system) ([]figure, error) {
	var took []time.Duration
	for victim := 1; victim < s.size(); victim++ { // skip the first agent, which is the join address
		if err := wait(ctx, 5*time.Second); err != nil {
			return nil, err
		}
		begun := time.Now()
		if err := s.kill(victim); err != nil {
			return nil, err
		}
		for agent := range s.size() {
			if agent == victim {
				continue
			}
			if err := awaitFailure(ctx, s, agent, begun.Add(2*time.Minute)); err != nil {
				return nil, fmt.Errorf("kill of agent %d: %w", victim, err)
			}
		}
		took = append(took, time.Since(begun))
		if err := errors.Join(s.revive(ctx, victim), awaitAll(ctx, s)); err != nil {
			return nil, err
		}
	}
	what := fmt.Sprintf("kill -9 of one of %d agents, seen by all others", s.size())
	return []figure{
		{what + ", median", "s", percentile(took, 50).Seconds()},
		{what + ", longest", "s", percentile(took, 100).Seconds()},
	}, nil
}

// awaitFailure waits until an agent lists one live member fewer than the cluster has.
func awaitFailure(ctx context.Context, s system, agent int, deadline time.Time) error {
	for {
		n, err := s.alive(ctx, agent)
		switch {
		case err != nil:
			return err
		case n == s.size()-1:
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("agent %d has not noticed", agent)
		}
		if err := wait(ctx, lookEvery); err != nil {
			return err
		}
	}
}
