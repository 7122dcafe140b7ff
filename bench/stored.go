package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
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

// storeEvents fires storedEvents events, and waits until they have expired.
func storeEvents(ctx context.Context, s system) error {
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
	cost, err := runTimeOfTree(s.pid(0))
	return []figure{{"processor time of a start", "ms", milliseconds(cost)}}, err
}

// runTimeOfTree returns the processor time of all threads of a process and its descendants. It reads the scheduler's
// statistics, because the ticks of usageOf are too coarse for a start.
func runTimeOfTree(pid int) (total time.Duration, err error) {
	for _, process := range processTree(pid) {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", process)) // the pattern is valid
		for _, path := range threads {
			text, err := os.ReadFile(path)
			if err != nil {
				continue // the thread has ended
			}
			var running time.Duration
			if _, err := fmt.Sscan(string(text), &running); err != nil {
				return 0, fmt.Errorf("%s: %w", path, err)
			}
			total += running
		}
	}
	if total == 0 {
		return 0, fmt.Errorf("the kernel has no scheduler statistics for process %d", pid)
	}
	return total, nil
}
