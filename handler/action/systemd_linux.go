package action

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// This file reads the state of systemd and logind. An overloaded host answers late, above all during its shutdown. So a
// missing answer never counts as "no shutdown".

const (
	// The timeout of a question doubles with each attempt. It stays below the 25 s after which systemctl and busctl
	// fail by themselves.
	firstQuestionTimeout = 5 * time.Second
	maxQuestionTimeout   = 20 * time.Second

	// maxSilence limits the time for which systemd is asked again.
	maxSilence = 2 * time.Minute

	// maxLogindSilence limits the time for which logind is asked again. A hanging logind delays each action that long.
	// By then, the usual delay of a shutdown has passed, and systemd reports that shutdown.
	maxLogindSilence = 30 * time.Second

	// questionPause is the time between two questions about the same state.
	questionPause = 500 * time.Millisecond
)

// systemd reads the state of the host's service manager. It is not safe for concurrent use.
type systemd struct {
	readOutput   func(ctx context.Context, program string, args ...string) (string, error)
	schedulePath string // file in which logind stores a scheduled shutdown

	silentSince time.Time // start of the first question since the latest answer; zero after an answer
}

func newSystemd() *systemd {
	return &systemd{readOutput: readOutput, schedulePath: "/run/systemd/shutdown/scheduled"}
}

func readOutput(ctx context.Context, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.WaitDelay = outputWaitTimeout
	text, err := cmd.Output()
	return strings.TrimSpace(string(text)), err
}

// repeatQuestion calls ask until it returns nil, its program is missing, the deadline passes or ctx ends. The first
// call has its whole timeout, even after the deadline.
func repeatQuestion(ctx context.Context, deadline time.Time, ask func(context.Context) error) error {
	for timeout := firstQuestionTimeout; ; timeout = min(2*timeout, maxQuestionTimeout, time.Until(deadline)) {
		attemptCtx, cancel := context.WithTimeout(ctx, timeout)
		err := ask(attemptCtx)
		if err != nil && attemptCtx.Err() != nil {
			err = errors.New("timed out") // in place of the signal that has ended the program
		}
		cancel()
		if err == nil || errors.Is(err, exec.ErrNotFound) || time.Until(deadline) < 2*questionPause {
			return err
		}
		if !retry.Sleep(ctx, questionPause) {
			return err
		}
	}
}

// askSystemd calls ask until it returns nil, or systemd has been silent for maxSilence. An error counts as silence,
// because systemd closes its connections during `systemctl daemon-reexec`.
func (s *systemd) askSystemd(ctx context.Context, ask func(context.Context) error) error {
	if s.silentSince.IsZero() {
		s.silentSince = time.Now()
	}
	if err := repeatQuestion(ctx, s.silentSince.Add(maxSilence), ask); err != nil {
		silence := time.Since(s.silentSince).Round(time.Second)
		return fmt.Errorf("systemd has not answered for %s (systemctl: %w)", scalar.FormatDuration(silence), err)
	}
	s.silentSince = time.Time{}
	return nil
}

// runSystemctl returns the output of a successful systemctl.
func (s *systemd) runSystemctl(ctx context.Context, args ...string) (output string, _ error) {
	err := s.askSystemd(ctx, func(ctx context.Context) (err error) {
		output, err = s.readOutput(ctx, "systemctl", args...)
		return err
	})
	return output, err
}

// systemState is a state of the whole host, as listed in systemctl(1).
type systemState string

func (s systemState) isBooting() bool { return s == "initializing" || s == "starting" }

func (s systemState) hasBooted() bool {
	return slices.Contains([]systemState{"running", "degraded", "maintenance"}, s)
}

func (s systemState) isShuttingDown() bool { return s == "stopping" }

func (s *systemd) readSystemState(ctx context.Context) (state systemState, _ error) {
	err := s.askSystemd(ctx, func(ctx context.Context) error {
		output, err := s.readOutput(ctx, "systemctl", "is-system-running") // it fails in most states
		state = systemState(output)
		switch {
		case state.isBooting(), state.hasBooted(), state.isShuttingDown(), state == "offline":
			return nil
		case err != nil:
			return err
		}
		return fmt.Errorf("unknown state %.32q", output)
	})
	return state, err
}

// isShutdownDelayed reports whether logind delays a shutdown for another program, such as unattended-upgrades. logind,
// D-Bus and busctl are optional, so the only error is that logind has stayed silent.
func (s *systemd) isShutdownDelayed(ctx context.Context) (bool, error) {
	var output string
	err := repeatQuestion(ctx, time.Now().Add(maxLogindSilence), func(ctx context.Context) error {
		output, _ = s.readOutput(ctx, "busctl", "--auto-start=no", "get-property", "org.freedesktop.login1",
			"/org/freedesktop/login1", "org.freedesktop.login1.Manager", "PreparingForShutdown")
		return ctx.Err()
	})
	return output == "b true", err
}

// findScheduledShutdown returns the time of a shutdown that a program has scheduled since begin. If that time is
// unreadable, the shutdown is due now.
func (s *systemd) findScheduledShutdown(begin time.Time) (due time.Time, isScheduled bool) {
	const clockTick = 10 * time.Millisecond // the times of files lag by up to one tick
	if info, err := os.Stat(s.schedulePath); err != nil || begin.Sub(info.ModTime()) >= clockTick {
		return time.Time{}, false
	}
	text, _ := os.ReadFile(s.schedulePath)
	for line := range strings.Lines(string(text)) {
		value, isTime := strings.CutPrefix(strings.TrimSpace(line), "USEC=")
		if micros, err := strconv.ParseInt(value, 10, 64); isTime && err == nil {
			return time.UnixMicro(micros), true
		}
	}
	return time.Now(), true
}

// unitList holds the names of the running services and of all failed units.
type unitList struct{ running, failed []string }

func (s *systemd) listUnits(ctx context.Context) (unitList, error) {
	output, err := s.runSystemctl(ctx,
		"list-units", "--state=running,reloading,failed", "--plain", "--no-legend", "--full")
	if err != nil {
		return unitList{}, err
	}
	var list unitList
	for line := range strings.Lines(output) {
		switch columns := strings.Fields(line); { // UNIT, LOAD, ACTIVE and more
		case len(columns) < 3:
		case columns[2] == "failed":
			list.failed = append(list.failed, columns[0])
		case strings.HasSuffix(columns[0], ".service"):
			list.running = append(list.running, columns[0])
		}
	}
	return list, nil
}

// readServices returns the properties of services, in the order of their names.
func (s *systemd) readServices(ctx context.Context, names []string) (services []serviceProperties, _ error) {
	if len(names) == 0 {
		return nil, nil // systemctl would show the manager
	}
	args := append([]string{"show", "--property=" + servicePropertyNames, "--"}, names...)
	err := s.askSystemd(ctx, func(ctx context.Context) error {
		output, err := s.readOutput(ctx, "systemctl", args...)
		if err != nil {
			return err
		}
		services = parseServices(output)
		if len(services) != len(names) {
			return fmt.Errorf("got %d services, expected %d", len(services), len(names))
		}
		return nil
	})
	return services, err
}

// parseServices parses the output of `systemctl show`, in which an empty line separates the units.
func parseServices(output string) (services []serviceProperties) {
	for block := range strings.SplitSeq(output, "\n\n") {
		service := make(serviceProperties)
		for line := range strings.SplitSeq(block, "\n") {
			if name, value, isProperty := strings.Cut(line, "="); isProperty {
				service[name] = value
			}
		}
		if len(service) > 0 {
			services = append(services, service)
		}
	}
	return services
}
