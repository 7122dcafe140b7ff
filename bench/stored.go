package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// storedEvents is the number of events that are fired before a start. Each has its own signature.
	storedEvents      = 65_000
	storedEventsLabel = ", with 65,000 stored events"

	// storedRest is the time after the last event until all events have expired and the agent has saved its state.
	storedRest = dayLife + 15*time.Second

	// startRest is the time that an agent gets for the work that follows its first answer.
	startRest = 200 * time.Millisecond
)

// storeEvents fires storedEvents events if the setup demands that, and waits until they have expired.
func storeEvents(ctx context.Context, s subject) error {
	if !s.setup.hasStoredEvents {
		return nil
	}
	for number := range storedEvents {
		if err := s.fire(ctx, padded(fmt.Sprintf("stored-%d-", number), ratePayload)); err != nil {
			return fmt.Errorf("event %d: %w", number, err)
		}
	}
	return wait(ctx, storedRest)
}

// measureStartCost kills and starts the first agent, and measures the processor time of that start.
func measureStartCost(ctx context.Context, s system) ([]figure, error) {
	if err := s.kill(0); err != nil {
		return nil, err
	}
	if err := s.revive(ctx, 0); err != nil {
		return nil, err
	}
	s.closeClients()
	if err := errors.Join(awaitAll(ctx, s), wait(ctx, startRest)); err != nil {
		return nil, err
	}
	return []figure{{"processor time of a start", "ms", milliseconds(threadTime(s))}}, nil
}
