package action

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// `systemctl reboot` returns at once, so a rollout would take all hosts down together. If a command succeeds while its
// host shuts down, its run therefore lasts until the next boot has finished. The service records the reboot in its
// result file, and the next agent judges the boot.

const (
	// shutdownGraceTime lets a command finish after it has caused the shutdown that stops its service.
	shutdownGraceTime = time.Second

	// nearShutdownTime is the time within which a scheduled shutdown holds a run, even if it is due after the run's
	// timeout. Otherwise a rollout of `shutdown -r +5` with a short timeout would reboot all hosts together.
	nearShutdownTime = 30 * time.Minute
)

// pendingBoot describes a run that lasts until the next boot has finished.
type pendingBoot struct {
	Limit time.Duration // for the boot
	// ExcusedUnits had already failed before the run, for another reason than an earlier reboot by this action.
	ExcusedUnits []string `json:",omitempty"`
	// Services must be back after the boot.
	Services []string `json:",omitempty"`
}

// rebootWatch holds the state of the host before a command that may reboot it.
type rebootWatch struct {
	action  Action
	manager *systemd
	begin   time.Time // of the command

	units   unitList
	listErr error // why units is unknown; matters only if the host shuts down
}

// startRebootWatch must directly precede the action's command.
func (a Action) startRebootWatch(ctx context.Context, manager *systemd) rebootWatch {
	units, err := manager.listUnits(ctx)
	return rebootWatch{action: a, manager: manager, begin: time.Now(), units: units, listErr: err}
}

// runEnd holds the causes that end a run whose command has succeeded.
type runEnd struct {
	deadline  time.Time       // of the action's timeout
	cancelled <-chan struct{} // closed at that deadline, or when a client stops the run
	stopped   <-chan struct{} // closed when systemd stops this service
}

// finishRun completes the report of a successful command. If the host shuts down, finishRun also returns the facts for
// awaitBoot. ctx only limits the questions to systemd, which may outlast the run's timeout.
func (w rebootWatch) finishRun(ctx context.Context, end runEnd, report Report) (Report, *pendingBoot) {
	fail := func(why string, ending Ending) Report {
		report.Outcome, report.Ending = NotCompleted(why), ending
		return report
	}
	failAsUnknown := func(err error) Report {
		return fail("the command succeeded, but the host may be rebooting: "+err.Error(), Unknown)
	}
	isComing, note, err := w.isShutdownComing(ctx, end.deadline)
	if err != nil {
		return failAsUnknown(err), nil
	}
	if !isComing {
		report.Output = append(report.Output, note...)
		broken, err := w.action.updateBrokenUnits(ctx, w.manager)
		if err != nil {
			return fail("the command succeeded, but a service may still be down: "+err.Error(), Unknown), nil
		}
		if !broken.isEmpty() {
			return fail(broken.describe(" since the last reboot"), ""), nil
		}
		return report, nil
	}
	boot, err := w.planBoot(ctx, end.deadline)
	if err != nil {
		return failAsUnknown(err), nil
	}
	select {
	case <-end.stopped:
	case <-end.cancelled:
	}
	switch state, err := w.manager.readSystemState(ctx); {
	case err != nil:
		return failAsUnknown(err), nil
	case state.isShuttingDown():
		return fail("the host is shutting down", Interrupted), boot
	case !time.Now().Before(end.deadline):
		return fail("the command succeeded, but the host has not shut down within the action's timeout; "+
			"a scheduled shutdown stays in force", ""), nil
	}
	return fail("ended before the host has shut down; a scheduled shutdown stays in force", ""), nil
}

// isShutdownComing reports whether a shutdown holds the run. If not, note may describe a shutdown that can still come.
func (w rebootWatch) isShutdownComing(ctx context.Context, deadline time.Time) (isComing bool, note string, _ error) {
	if due, isScheduled := w.manager.findScheduledShutdown(w.begin); isScheduled {
		if !due.After(deadline) || time.Until(due) <= nearShutdownTime {
			return true, "", nil
		}
		note = "a shutdown is scheduled for " + due.UTC().Format(time.RFC3339) +
			", after the action's timeout, so a rollout does not wait for it\n"
	}
	// logind comes first, because it passes a delayed shutdown on to systemd.
	isDelayed, err := w.manager.isShutdownDelayed(ctx)
	if isDelayed {
		return true, "", nil
	}
	if err != nil {
		note += "logind did not answer, so a rollout does not wait for a shutdown that logind delays\n"
	}
	state, err := w.manager.readSystemState(ctx)
	return state.isShuttingDown(), note, err
}

// planBoot decides which units the next agent checks. The command may have disabled or removed a service.
func (w rebootWatch) planBoot(ctx context.Context, deadline time.Time) (*pendingBoot, error) {
	if w.listErr != nil {
		return nil, w.listErr
	}
	broken := w.action.readBrokenUnits()
	candidates := slices.Concat(w.units.running, broken.services)
	slices.Sort(candidates)
	services, err := w.manager.selectBootServices(ctx, slices.Compact(candidates))
	if err != nil {
		return nil, err
	}
	excused := slices.DeleteFunc(slices.Clone(w.units.failed), func(unit string) bool {
		return slices.Contains(broken.failed, unit) || slices.Contains(services, unit)
	})
	return &pendingBoot{Limit: deadline.Sub(w.begin), ExcusedUnits: excused, Services: services}, nil
}

// errBootUnfinished is returned if a boot takes longer than pendingBoot.Limit.
var errBootUnfinished = errors.New("its boot has not finished within the action's timeout")

// awaitBoot waits until systemd has started all units, and the services are back. The run also fails if a unit has
// failed that boot does not excuse. Closing stop ends the wait.
func (a Action) awaitBoot(ctx context.Context, stop <-chan struct{}, manager *systemd, boot pendingBoot) Report {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-stop:
			cancel(ErrCancelled)
		case <-ctx.Done():
		}
	}()
	// If this wait ends early, the next run checks the services.
	a.storeBrokenUnits(brokenUnits{services: boot.Services, failed: a.readBrokenUnits().failed})
	broken, err := manager.judgeBoot(ctx, boot)
	switch {
	case err == nil:
	case context.Cause(ctx) == ErrCancelled:
		return Report{Outcome: NotCompleted(ErrCancelled.Error())}
	case ctx.Err() != nil:
		return Report{Outcome: NotCompleted("the agent is stopping"), Ending: Interrupted}
	case errors.Is(err, errBootUnfinished):
		return Report{Outcome: NotCompleted("the host is back, but " + err.Error())}
	default:
		return Report{Outcome: NotCompleted("the host is back, but " + err.Error()), Ending: Unknown}
	}
	a.storeBrokenUnits(broken)
	if !broken.isEmpty() {
		return Report{Outcome: NotCompleted("the host is back, but " + broken.describe(""))}
	}
	return Report{}
}

// judgeBoot waits for the end of the boot and for its services, and returns the units that the reboot has broken.
func (s *systemd) judgeBoot(ctx context.Context, boot pendingBoot) (brokenUnits, error) {
	for deadline := time.Now().Add(boot.Limit); ; {
		state, err := s.readSystemState(ctx)
		if err != nil {
			return brokenUnits{}, err
		}
		if state.hasBooted() {
			break
		}
		if time.Now().After(deadline) {
			return brokenUnits{}, errBootUnfinished
		}
		if !retry.Sleep(ctx, questionPause) {
			return brokenUnits{}, ctx.Err()
		}
	}
	isNew := func(unit string) bool { return !slices.Contains(boot.ExcusedUnits, unit) }
	return s.findBrokenUnits(ctx, boot.Services, returnTime, isNew)
}
