package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	// settleTime is the pause after startup in which an agent frees the memory that only the startup needed.
	settleTime = 20 * time.Second

	// idleTime is the duration of the idle measurement. It is a minute, because agents do some work only once
	// a minute.
	idleTime = time.Minute

	// sampleEvery is the interval between memory samples.
	sampleEvery = 2 * time.Second

	// footprintEvents is the number of events before the anonymous memory is measured.
	footprintEvents = 12_000

	// memoryBaseline is the release whose anonymous memory a later build should not exceed.
	memoryBaseline = "3b0696b8"
)

// footprint lists the measurements of the part "footprint", which run in order on one cluster.
var footprint = []measurement{{"idle", measureIdle}, {"memory after events", measureMemoryAfterEvents}}

// idleUsage holds the averages of one idle agent.
type idleUsage struct {
	busy             float64 // processor time in ms/s
	share, anonymous float64 // Pss and anonymous memory in MiB
}

func measureIdle(ctx context.Context, s system) ([]figure, error) {
	s.closeClients()
	if err := wait(ctx, settleTime); err != nil {
		return nil, err
	}
	idle, err := sampleIdle(ctx, s)
	return []figure{
		{"private memory of an idle agent", "MiB", idle.anonymous},
		{"the same with its share of the program (Pss)", "MiB", idle.share},
		{"processor of an idle agent", "ms/s", idle.busy},
	}, err
}

func measureMemoryAfterEvents(ctx context.Context, s system) ([]figure, error) {
	if err := errors.Join(fireSteadily(ctx, s, footprintEvents), wait(ctx, dayRest)); err != nil {
		return nil, err
	}
	idle, err := sampleIdle(ctx, s)
	return []figure{{"private memory after 12,000 events", "MiB", idle.anonymous}}, err
}

// sampleIdle leaves the agents idle for idleTime, and measures them meanwhile.
func sampleIdle(ctx context.Context, s system) (idle idleUsage, err error) {
	s.closeClients()
	const looks = int(idleTime / sampleEvery)
	before, weight := threadTime(s), 1/float64(looks*s.size()<<20)
	for range looks {
		_, share, err := usage(s)
		if err := errors.Join(err, wait(ctx, sampleEvery)); err != nil {
			return idle, err
		}
		idle.share += share * weight
		idle.anonymous += anonymousMemory(s) * weight
	}
	idle.busy = milliseconds(threadTime(s)-before) / idleTime.Seconds() / float64(s.size())
	return idle, nil
}

// readProcesses returns the contents of the files that match a pattern in /proc/PID, for all processes of the agents.
func readProcesses(s system, pattern string) (texts []string) {
	for agent := range s.size() {
		for _, pid := range processTree(s.pid(agent)) {
			files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/%s", pid, pattern))
			for _, file := range files {
				if text, err := os.ReadFile(file); err == nil { // a thread may have ended
					texts = append(texts, string(text))
				}
			}
		}
	}
	return texts
}

// threadTime returns the processor time of the agents' threads. The unit of /proc/PID/stat is too coarse for that.
func threadTime(s system) (busy time.Duration) {
	for _, text := range readProcesses(s, "task/*/schedstat") {
		var nanoseconds int64
		_, _ = fmt.Sscan(text, &nanoseconds)
		busy += time.Duration(nanoseconds)
	}
	return busy
}

// anonymousMemory returns the resident memory of all agents that belongs to no file, in bytes.
func anonymousMemory(s system) (bytes float64) {
	for _, text := range readProcesses(s, "status") {
		var kib float64
		_, rest, _ := strings.Cut(text, "\nRssAnon:")
		_, _ = fmt.Sscan(rest, &kib)
		bytes += kib * 1024
	}
	return bytes
}
