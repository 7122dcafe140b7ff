package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

const (
	// lagTurns is the number of waits from which the median delay of the exit is taken.
	lagTurns = 5

	// longHandler is the duration of the handler during which the load of a host is measured. The measurement omits
	// loadMargin at both ends, because the handlers start and end then.
	longHandler = 20 * time.Second
	loadMargin  = 2 * time.Second
)

// sleepScript returns a handler that sleeps for the seconds in its payload, and then appends a line to a file.
func sleepScript(to string) string {
	return "#!/bin/sh\nread -r seconds\nsleep \"$seconds\"\necho \"$seconds\" >>" + to + "\n"
}

// measureWaitCosts measures how late a waiting command exits, and the load that it causes on a host.
func measureWaitCosts(ctx context.Context, bin string) (result table, err error) {
	commands := waitCommands("sleep")
	result.addRow("measured", titleOf(commands[0]), titleOf(commands[1]))
	for _, agents := range []int{40, 3} {
		s, err := startWaitCluster(ctx, bin, agents)
		if err != nil {
			return result, err
		}
		row := []string{fmt.Sprintf("exit after the last handler, %d agents", agents)}
		for _, args := range commands {
			lag, lagErr := measureExitLag(ctx, s, args)
			row, err = append(row, fmt.Sprintf("%.0f ms", milliseconds(lag))), errors.Join(err, lagErr)
		}
		result.addRow(row...)
		if err == nil && agents == 3 {
			err = addLoadRows(ctx, s, commands, &result)
		}
		if err := errors.Join(err, s.stop()); err != nil {
			return result, err
		}
	}
	return result, nil
}

// measureExitLag returns the median time from the last line of a handler to the exit of a command.
func measureExitLag(ctx context.Context, s *secgossip, args []string) (time.Duration, error) {
	fmt.Fprintf(os.Stderr, "  exit of %s\n", titleOf(args))
	var lags []time.Duration
	for turn := range lagTurns {
		seconds := fmt.Sprintf("%.3f", 1+0.037*float64(turn)) // each run meets periodic timers in another phase
		if out, err := s.command(ctx, true, append(args, seconds)...).CombinedOutput(); err != nil {
			return 0, fmt.Errorf("%s: %w: %s", titleOf(args), err, out)
		}
		ended, lag := time.Now(), time.Hour
		for agent := range s.size() {
			info, err := os.Stat(s.outputFile(agent))
			if err != nil {
				return 0, err
			}
			lag = min(lag, ended.Sub(info.ModTime()))
		}
		lags = append(lags, lag)
	}
	return percentile(lags, 50), nil
}

// addLoadRows measures the last agent while it is idle, and while each command waits for a long handler.
func addLoadRows(ctx context.Context, s *secgossip, commands [][]string, result *table) error {
	fmt.Fprintln(os.Stderr, "  load of a host")
	_, err := exec.LookPath("strace")
	canTrace := err == nil
	seconds := fmt.Sprint(longHandler.Seconds())
	idlePackets, _, err := measureLoad(ctx, s, canTrace, exec.CommandContext(ctx, "sleep", seconds))
	if err != nil {
		return err
	}
	packetRow := []string{"packets of a host during a wait, ratio to an idle host"}
	syncRow := []string{"disk syncs of a host during a wait"}
	for _, args := range commands {
		command := s.command(ctx, true, append(args, seconds, "--timeout", "1m")...)
		packets, syncs, err := measureLoad(ctx, s, canTrace, command)
		if err != nil {
			return fmt.Errorf("%s: %w", titleOf(args), err)
		}
		packetRow = append(packetRow, ratio(packets, idlePackets))
		syncRow = append(syncRow, fmt.Sprintf("%.2f /s", syncs))
	}
	result.addRow(packetRow...)
	if canTrace {
		result.addRow(syncRow...)
	} else {
		result.notes = append(result.notes, "Skipped the disk syncs: strace is missing (Debian: strace).")
	}
	return nil
}

// measureLoad runs a command that takes longHandler. It returns the packets and syncs per second of the last agent.
func measureLoad(ctx context.Context, s *secgossip, canTrace bool, command *exec.Cmd) (
	packets, syncs float64, err error,
) {
	if err := command.Start(); err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, command.Wait()) }()
	node, span := s.nodes[s.size()-1], longHandler-2*loadMargin
	if err := wait(ctx, loadMargin); err != nil {
		return 0, 0, err
	}
	before, err := s.Counters(ctx, "web-1", node)
	if err != nil {
		return 0, 0, err
	}
	count := 0
	if canTrace {
		count, err = countSyncs(ctx, span, node.PID(), node.NetworkPID())
	} else {
		err = wait(ctx, span)
	}
	if err != nil {
		return 0, 0, err
	}
	after, err := s.Counters(ctx, "web-1", node)
	return float64(after["packets_sent"]-before["packets_sent"]) / span.Seconds(), float64(count) / span.Seconds(), err
}

// countSyncs returns how often the processes call fsync or fdatasync within span.
func countSyncs(ctx context.Context, span time.Duration, pids ...int) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, span)
	defer cancel()
	trace := exec.CommandContext(ctx, "strace", "-f", "-e", "trace=fsync,fdatasync", "-e", "signal=none")
	for _, pid := range pids {
		trace.Args = append(trace.Args, "-p", strconv.Itoa(pid))
	}
	trace.Cancel = func() error { return trace.Process.Signal(os.Interrupt) }
	out, err := trace.CombinedOutput()
	if ctx.Err() != context.DeadlineExceeded || strings.Count(string(out), " attached") < len(pids) {
		return 0, fmt.Errorf("strace: %w: %s", err, out)
	}
	return strings.Count(string(out), "sync("), nil
}
