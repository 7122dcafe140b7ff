package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"sync"
	"time"
)

// seriesPatience is the time after which a command is killed, and counts as failed.
const seriesPatience = time.Minute

// series is a command that runs many times, in lanes that work at the same time.
type series struct {
	name, build string
	runs, lanes int
	command     func(ctx context.Context, lane, run int) *exec.Cmd

	mu       sync.Mutex
	times    []time.Duration // including the failed commands
	failures int
}

// timeSeries runs all series side by side, so that the load of the machine affects them equally.
func timeSeries(ctx context.Context, all []*series) {
	var lanes sync.WaitGroup
	for _, s := range all {
		for lane := range s.lanes {
			lanes.Go(func() {
				// The pause keeps the lanes from needing the processors at the same moment.
				for run := lane; run < s.runs && wait(ctx, rand.N(time.Second)) == nil; run += s.lanes {
					s.timeOnce(ctx, lane, run)
				}
			})
		}
	}
	lanes.Wait()
}

func (s *series) timeOnce(ctx context.Context, lane, run int) {
	limited, cancel := context.WithTimeout(ctx, seriesPatience)
	defer cancel()
	begun := time.Now()
	out, err := s.command(limited, lane, run).CombinedOutput()
	took := time.Since(begun)
	if ctx.Err() != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.times = append(s.times, took)
	if err != nil {
		s.failures++
		fmt.Fprintf(os.Stderr, "  %s %s failed after %.1f s: %v: %q\n", s.build, s.name, took.Seconds(), err, out)
	}
}

// tabulateSeries returns a table with a row for each series. The first series is the reference for the ratios.
func tabulateSeries(all []*series) (result table) {
	result.addRow("command", "build", "failures", "median", "p90", "maximum", "median, ratio to "+all[0].name)
	seconds := func(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }
	var reference time.Duration
	for i, s := range all {
		if len(s.times) == 0 {
			continue
		}
		median := percentile(s.times, 50)
		if i == 0 {
			reference = median
		}
		result.addRow(s.name, cmp.Or(s.build, "-"), fmt.Sprintf("%d of %d", s.failures, len(s.times)),
			seconds(median), seconds(percentile(s.times, 90)), seconds(slices.Max(s.times)),
			ratio(median.Seconds(), reference.Seconds()))
	}
	return result
}
