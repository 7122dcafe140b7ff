package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// footprintEvents is the number of events before the memory is measured.
const footprintEvents = 12_000

// measureFootprint measures the idle processor time of the subjects, and their anonymous memory after events. All
// clusters run at the same time, so that a change of the machine's speed affects them equally.
func measureFootprint(ctx context.Context, subjects []subject) (result table, err error) {
	var running []system
	for _, subject := range subjects {
		fmt.Fprintf(os.Stderr, "starting %d agents of %s\n", subject.setup.agents, subject.name)
		s, startErr := subject.start(subject.setup)
		if startErr != nil {
			return result, fmt.Errorf("%s: %w", subject.name, startErr)
		}
		defer func() { err = errors.Join(err, s.stop()) }()
		if err := awaitAll(ctx, s); err != nil {
			return result, fmt.Errorf("%s: %w", subject.name, err)
		}
		running = append(running, s)
	}
	busy, memory, problems := make([]float64, len(running)), make([]float64, len(running)), make([]error, len(running))
	var measuring sync.WaitGroup
	for i, s := range running {
		measuring.Go(func() { busy[i], memory[i], problems[i] = measureOneFootprint(ctx, s) })
	}
	measuring.Wait()
	result.addRow("program", "idle processor time", "ratio", "anonymous memory after 12,000 events", "ratio")
	for i, subject := range subjects {
		result.addRow(subject.name, fmt.Sprintf("%.2f ms/s", busy[i]), ratio(busy[0], busy[i]),
			fmt.Sprintf("%.1f MiB", memory[i]), ratio(memory[0], memory[i]))
	}
	return result, errors.Join(problems...)
}

// measureOneFootprint returns the idle processor time of an agent in ms/s, and its anonymous memory in MiB.
func measureOneFootprint(ctx context.Context, s system) (busy, memory float64, err error) {
	s.closeClients()
	if err := wait(ctx, settleTime); err != nil {
		return 0, 0, err
	}
	before := threadTime(s)
	if err := wait(ctx, idleTime); err != nil {
		return 0, 0, err
	}
	busy = milliseconds(threadTime(s)-before) / idleTime.Seconds() / float64(s.size())
	if err := errors.Join(fireSteadily(ctx, s, footprintEvents), wait(ctx, dayRest)); err != nil {
		return 0, 0, err
	}
	const looks = 10
	for range looks {
		memory += anonymousMemory(s) / (1 << 20) / float64(looks*s.size())
		err = wait(ctx, sampleEvery)
	}
	return busy, memory, err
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
