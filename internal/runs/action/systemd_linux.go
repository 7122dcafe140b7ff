package action

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// This file reads the state of systemd and logind.

// stateTimeout limits the wait for an answer of systemd.
const stateTimeout = 5 * time.Second

func readOutput(program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), stateTimeout)
	defer cancel()
	text, err := exec.CommandContext(ctx, program, args...).Output()
	return strings.TrimSpace(string(text)), err
}

// readSystemState returns one of the states that systemctl(1) lists, or "".
func readSystemState() string {
	state, _ := readOutput("systemctl", "is-system-running") // it fails in most states
	return state
}

func isShuttingDown() bool { return readSystemState() == "stopping" }

func hasBootFinished() bool {
	return slices.Contains([]string{"running", "degraded", "maintenance"}, readSystemState())
}

// isShutdownComing reports whether the host is shutting down, or a command has scheduled that since begin. logind may
// delay a shutdown for other programs, such as unattended-upgrades.
func isShutdownComing(begin time.Time) bool {
	const clockTick = 10 * time.Millisecond // the times of files lag by up to one tick
	if info, err := os.Stat("/run/systemd/shutdown/scheduled"); err == nil && begin.Sub(info.ModTime()) < clockTick {
		return true
	}
	isPreparing, _ := readOutput("busctl", "--auto-start=no", "get-property", "org.freedesktop.login1",
		"/org/freedesktop/login1", "org.freedesktop.login1.Manager", "PreparingForShutdown") // logind is optional
	return isPreparing == "b true" || isShuttingDown()
}

func listFailedUnits() (units []string, _ error) {
	list, err := readOutput("systemctl", "list-units", "--failed", "--plain", "--no-legend", "--full")
	if err != nil {
		return nil, fmt.Errorf("systemctl cannot list the failed units: %w", err)
	}
	for line := range strings.Lines(list) {
		unit, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		units = append(units, unit)
	}
	return units, nil
}

// listUnitsFailedBefore omits the units that have failed since begin. Some services fail whenever they are stopped.
func listUnitsFailedBefore(begin time.Time) (units []string, _ error) {
	failed, err := listFailedUnits()
	if err != nil || len(failed) == 0 {
		return nil, err
	}
	show := []string{"show", "--value", "--property=StateChangeTimestampMonotonic", "--"}
	times, err := readOutput("systemctl", append(show, failed...)...)
	if err != nil {
		return nil, err
	}
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		return nil, err
	}
	limit := time.Duration(now.Nano()) - time.Since(begin)
	for i, text := range strings.Fields(times) {
		micros, err := strconv.ParseInt(text, 10, 64)
		if err == nil && i < len(failed) && micros < limit.Microseconds() {
			units = append(units, failed[i])
		}
	}
	return units, nil
}
