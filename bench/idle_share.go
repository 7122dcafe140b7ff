package main

import (
	"context"
	"fmt"
	"os"
	"time"
)

const (
	// idleInterval is the time over which one idle share is averaged.
	idleInterval = time.Minute

	// minIdleShare is the share of idle processor time below which a turn is marked. Agents then wait for a processor,
	// which causes false failures and further traffic.
	minIdleShare = 0.3
)

// processorTicks holds the clock ticks of all processors since the boot.
type processorTicks struct{ idle, total uint64 }

// readProcessorTicks reads the first line of /proc/stat. Time that the hypervisor has taken is not idle.
func readProcessorTicks() (processorTicks, error) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return processorTicks{}, err
	}
	var user, nice, system, idle, ioWait, irq, softIRQ, steal uint64
	_, err = fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d %d",
		&user, &nice, &system, &idle, &ioWait, &irq, &softIRQ, &steal)
	if err != nil {
		return processorTicks{}, fmt.Errorf("/proc/stat: %w", err)
	}
	busy := user + nice + system + irq + softIRQ + steal
	return processorTicks{idle: idle + ioWait, total: idle + ioWait + busy}, nil
}

// sampleIdleShares returns the idle share of the processors for each whole idleInterval, until ctx ends.
func sampleIdleShares(ctx context.Context) ([]float64, error) {
	before, err := readProcessorTicks()
	if err != nil {
		return nil, err
	}
	var shares []float64
	for wait(ctx, idleInterval) == nil {
		after, err := readProcessorTicks()
		if err != nil {
			return nil, err
		}
		shares = append(shares, float64(after.idle-before.idle)/float64(after.total-before.total))
		before = after
	}
	return shares, nil
}
