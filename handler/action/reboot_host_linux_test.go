package action

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/fixture"
)

// fakeUnit returns the properties of a unit for the time since the end of the boot. Later properties override earlier
// ones, and fakeDefaults precedes them.
type fakeUnit func(uptime time.Duration) string

const fakeDefaults = "UnitFileState=enabled TriggeredBy= Restart=no Result=success ExecMainCode=0 ExecMainStatus=0 " +
	"ConditionResult=yes ConditionTimestampMonotonic=1 "

// The usual states of a unit.
const (
	running    = "ActiveState=active SubState=running"
	failed     = "ActiveState=failed Result=exit-code ExecMainCode=1 ExecMainStatus=1"
	restarting = "ActiveState=activating SubState=auto-restart Restart=always ExecMainCode=1 ExecMainStatus=1"
	neverRun   = "ActiveState=inactive ConditionResult=no ConditionTimestampMonotonic=0"
	exited     = "ActiveState=inactive ExecMainCode=1"
)

func always(properties string) fakeUnit { return func(time.Duration) string { return properties } }

// changingAt returns a unit that has the properties before until a time, and then the properties after.
func changingAt(change time.Duration, before, after string) fakeUnit {
	return func(uptime time.Duration) string {
		if uptime < change {
			return before
		}
		return after
	}
}

// fakeHost answers like systemctl and busctl, in virtual time. It has one action.
type fakeHost struct {
	t      *testing.T
	action Action
	units  map[string]fakeUnit

	bootEnd      time.Time
	shutdownAt   time.Time // zero unless the host shuts down
	isDelaying   bool      // logind delays a shutdown
	schedulePath string

	// intercept may be nil. If it returns an error, the program fails without output.
	intercept func(ctx context.Context, question string) error
}

func newFakeHost(t *testing.T, units map[string]fakeUnit) *fakeHost {
	folder := t.TempDir()
	return &fakeHost{
		t: t, units: units, bootEnd: time.Now(), schedulePath: filepath.Join(folder, "scheduled"),
		action: Action{LockFile: filepath.Join(folder, "action-reboot.lock"), Timeout: time.Hour},
	}
}

func (h *fakeHost) newSystemd() *systemd {
	return &systemd{readOutput: h.readOutput, schedulePath: h.schedulePath}
}

func (h *fakeHost) readOutput(ctx context.Context, program string, args ...string) (string, error) {
	question := args[0]
	if program == "busctl" {
		question = program
	}
	if h.intercept != nil {
		if err := h.intercept(ctx, question); err != nil {
			return "", err
		}
	}
	var lines []string
	switch question {
	case "busctl":
		return fmt.Sprint("b ", h.isDelaying), nil
	case "is-system-running":
		return h.readState(), errors.New("exit status 1")
	case "list-units":
		for _, name := range slices.Sorted(maps.Keys(h.units)) {
			if p := h.readUnit(name); p["ActiveState"] == "failed" || p["SubState"] == "running" {
				lines = append(lines, name+" loaded "+p["ActiveState"]+" "+p["SubState"]+" A unit")
			}
		}
	case "show":
		for _, name := range args[slices.Index(args, "--")+1:] {
			for property := range strings.SplitSeq(strings.TrimPrefix(args[1], "--property="), ",") {
				lines = append(lines, property+"="+h.readUnit(name)[property])
			}
			lines = append(lines, "")
		}
	}
	return strings.TrimSpace(strings.Join(lines, "\n")), nil
}

func (h *fakeHost) readState() string {
	switch now := time.Now(); {
	case !h.shutdownAt.IsZero() && !now.Before(h.shutdownAt):
		return "stopping"
	case now.Before(h.bootEnd):
		return "starting"
	}
	return "degraded"
}

func (h *fakeHost) readUnit(name string) map[string]string {
	text := neverRun + " UnitFileState="
	if unit := h.units[name]; unit != nil {
		text = unit(time.Since(h.bootEnd))
	}
	properties := make(map[string]string)
	for field := range strings.FieldsSeq(fakeDefaults + text) {
		key, value, _ := strings.Cut(field, "=")
		properties[key] = value
	}
	properties["InvocationID"] += name
	return properties
}

func (h *fakeHost) shutDown() { h.shutdownAt = time.Now() }

// scheduleShutdown acts like `shutdown -r`.
func (h *fakeHost) scheduleShutdown(delay time.Duration) {
	h.shutdownAt = time.Now().Add(delay)
	text := fmt.Sprintf("USEC=%d\nWARN_WALL=1\nMODE=reboot\n", h.shutdownAt.UnixMicro())
	fixture.Write(h.t, h.schedulePath, text, 0o644)
}

// runCommand runs a successful command as the service of the action does.
func (h *fakeHost) runCommand(command func()) (Report, *pendingBoot) {
	watch := h.action.startRebootWatch(h.t.Context(), h.newSystemd())
	deadline := watch.begin.Add(h.action.Timeout)
	ctx, cancel := context.WithDeadline(h.t.Context(), deadline)
	defer cancel()
	command()
	stopped := make(chan struct{})
	if !h.shutdownAt.IsZero() {
		defer time.AfterFunc(time.Until(h.shutdownAt), func() { close(stopped) }).Stop()
	}
	return watch.finishRun(h.t.Context(), runEnd{deadline, ctx.Done(), stopped}, Report{})
}

// bootWith starts a boot of three minutes, after which these units have changed.
func (h *fakeHost) bootWith(changed map[string]fakeUnit) {
	h.shutdownAt, h.isDelaying, h.bootEnd = time.Time{}, false, time.Now().Add(3*time.Minute)
	maps.Copy(h.units, changed)
}

// reboot runs a command that reboots the host, and returns the report of the next agent.
func (h *fakeHost) reboot(changed map[string]fakeUnit) Report {
	h.t.Helper()
	report, boot := h.runCommand(h.shutDown)
	if boot == nil {
		h.t.Fatalf("got %+v, expected a pending boot", report)
	}
	h.bootWith(changed)
	return h.action.awaitBoot(h.t.Context(), nil, h.newSystemd(), *boot)
}

// runWithoutReboot runs a command that has found no reason for a reboot.
func (h *fakeHost) runWithoutReboot() Report {
	report, _ := h.runCommand(func() {})
	return report
}

// expectProblem checks that a run has failed with a text, or that it is done if that text is empty.
func expectProblem(t *testing.T, step string, report Report, expected string) {
	t.Helper()
	got := report.Outcome.Problem
	if !strings.Contains(got, expected) || (got == "") != (expected == "") || report.Ending != "" {
		t.Errorf("%s: got %+v, expected the problem %q", step, report, expected)
	}
}
