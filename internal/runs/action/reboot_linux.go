package action

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/parse/scalar"
)

// `systemctl reboot` returns at once, so a rollout would take all hosts down together. If a command succeeds while its
// host shuts down, its run therefore lasts until the next boot has finished. The service records the reboot in its
// result file, and the next agent judges the boot.

const (
	// shutdownGraceTime lets a command finish after it has caused the shutdown that stops its service.
	shutdownGraceTime = time.Second
	bootPollInterval  = 250 * time.Millisecond
	maxNamedUnits     = 5
)

// pendingBoot describes a run that lasts until the next boot has finished.
type pendingBoot struct {
	Limit time.Duration // for the boot
	// ExcusedUnits had already failed before the run, for another reason than an earlier reboot by this action.
	ExcusedUnits []string `json:",omitempty"`
}

// finishRun completes the report of a successful command. begin is the start of the command, and stopped ends when
// systemd stops this service. If the host shuts down, finishRun also returns the facts for awaitBoot.
func (a Action) finishRun(ctx, stopped context.Context, begin time.Time, report Report) (Report, *pendingBoot) {
	fail := func(why string, ending Ending) Report {
		report.Outcome, report.Ending = NotCompleted(why), ending
		return report
	}
	if !isShutdownComing(begin) {
		if err := a.checkBrokenUnits(); err != nil {
			return fail(err.Error(), ""), nil
		}
		return report, nil
	}
	deadline, _ := ctx.Deadline()
	broken := a.readBrokenUnits()
	failed, _ := listUnitsFailedBefore(begin) // after an error, no unit is excused
	boot := &pendingBoot{
		Limit:        deadline.Sub(begin),
		ExcusedUnits: slices.DeleteFunc(failed, func(unit string) bool { return slices.Contains(broken, unit) }),
	}
	select {
	case <-stopped.Done():
	case <-ctx.Done():
	}
	switch {
	case isShuttingDown():
		return fail("the host is shutting down", Interrupted), boot
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fail("the host has not shut down in time", TimedOut), nil
	}
	return fail("ended before the host has shut down; a scheduled shutdown stays in force", ""), nil
}

// awaitBoot waits until systemd has started all units. The run fails if a unit has failed that boot does not excuse.
// Closing stop ends the wait.
func (a Action) awaitBoot(ctx context.Context, stop <-chan struct{}, boot pendingBoot) Report {
	for deadline := time.Now().Add(boot.Limit); !hasBootFinished(); {
		select {
		case <-stop:
			return Report{Outcome: NotCompleted(ErrCancelled.Error())}
		default:
		}
		if time.Now().After(deadline) {
			return Report{Outcome: NotCompleted("the host is back, but its boot has not finished"), Ending: TimedOut}
		}
		if !retry.Sleep(ctx, bootPollInterval) {
			return Report{Outcome: NotCompleted("the agent is stopping"), Ending: Interrupted}
		}
	}
	failed, err := listFailedUnits()
	if err != nil {
		return Report{Outcome: NotCompleted("the host is back, but " + err.Error())}
	}
	broken := slices.DeleteFunc(failed, func(unit string) bool { return slices.Contains(boot.ExcusedUnits, unit) })
	a.storeBrokenUnits(broken)
	if len(broken) > 0 {
		return Report{Outcome: NotCompleted("the host is back, but these units have failed: " + formatUnits(broken))}
	}
	return Report{}
}

// checkBrokenUnits returns an error while a unit is failed that an earlier reboot by this action has broken. Otherwise
// a repeated rollout would pass this host if the command reboots only when necessary.
func (a Action) checkBrokenUnits() error {
	broken := a.readBrokenUnits()
	if len(broken) == 0 {
		return nil
	}
	failed, err := listFailedUnits()
	if err != nil {
		return err
	}
	broken = slices.DeleteFunc(broken, func(unit string) bool { return !slices.Contains(failed, unit) })
	a.storeBrokenUnits(broken)
	if len(broken) > 0 {
		return fmt.Errorf("these units have been failed since the last reboot: %s; "+
			"start them, or run systemctl reset-failed", formatUnits(broken))
	}
	return nil
}

func formatUnits(units []string) string { return scalar.JoinAtMost(units, ", ", maxNamedUnits) }

// brokenUnitsPath returns the file that lists the units which have failed after the action's latest reboot.
func (a Action) brokenUnitsPath() string { return strings.TrimSuffix(a.LockFile, ".lock") + ".units" }

func (a Action) readBrokenUnits() []string {
	text, _ := os.ReadFile(a.brokenUnitsPath()) // usually missing
	return strings.Fields(string(text))
}

// storeBrokenUnits ignores errors, because the current run reports the units anyway.
func (a Action) storeBrokenUnits(units []string) {
	if len(units) == 0 {
		_ = os.Remove(a.brokenUnitsPath())
		return
	}
	_ = os.WriteFile(a.brokenUnitsPath(), []byte(strings.Join(units, "\n")+"\n"), 0o600)
}
