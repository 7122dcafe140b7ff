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
	// storedEvents is the number of events that are fired before the second series of starts. Each has its own
	// signature.
	storedEvents = 65_000

	// storedRest is the time after the last event until all events have expired and the agent has saved its state.
	storedRest = dayLife + 15*time.Second

	// startRest is the time that an agent gets for the work that follows its first answer.
	startRest = 200 * time.Millisecond
)

// measureStoredEvents measures the processor time of a start, first without events and then with expired events on
// disk.
func measureStoredEvents(ctx context.Context, s system) ([]figure, error) {
	without, err := medianStartCost(ctx, s)
	if err != nil {
		return nil, err
	}
	for number := range storedEvents {
		if err := s.fire(ctx, padded(fmt.Sprintf("stored-%d-", number), ratePayload)); err != nil {
			return nil, fmt.Errorf("event %d: %w", number, err)
		}
	}
	if err := wait(ctx, storedRest); err != nil {
		return nil, err
	}
	with, err := medianStartCost(ctx, s)
	if err != nil {
		return nil, err
	}
	return []figure{
		{"processor time of a start, median", "ms", milliseconds(without)},
		{"processor time of a start with 65,000 stored events, median", "ms", milliseconds(with)},
	}, nil
}

// medianStartCost kills and starts the first agent several times, and returns the median processor time of a start.
func medianStartCost(ctx context.Context, s system) (time.Duration, error) {
	var costs []time.Duration
	for range starts {
		if err := s.kill(0); err != nil {
			return 0, err
		}
		if err := s.revive(ctx, 0); err != nil {
			return 0, err
		}
		s.closeClients()
		if err := errors.Join(awaitAll(ctx, s), wait(ctx, startRest)); err != nil {
			return 0, err
		}
		cost, err := runTimeOfTree(s.pid(0))
		if err != nil {
			return 0, err
		}
		costs = append(costs, cost)
	}
	return percentile(costs, 50), nil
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
