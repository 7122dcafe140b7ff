package action

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/internal/test/fixture"
)

const (
	appIsDown      = "the host is back, but these services have not come back: app.service; start or disable them"
	appIsStillDown = "these services have not come back since the last reboot: app.service; start or disable them"
)

func withApp(unit fakeUnit) map[string]fakeUnit { return map[string]fakeUnit{"app.service": unit} }

// runInVirtualTime runs a subtest with a host whose only service is running.
func runInVirtualTime(t *testing.T, name string, test func(*testing.T, *fakeHost)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, newFakeHost(t, withApp(always(running)))) })
	})
}

func TestServicesMustBeBackAfterTheBoot(t *testing.T) {
	restartingEvery := func(period time.Duration) fakeUnit {
		return func(uptime time.Duration) string { return fmt.Sprint(running, " InvocationID=", int(uptime/period)) }
	}
	for name, test := range map[string]struct {
		before  string
		after   fakeUnit
		problem string
	}{
		"runs again":                {running, always(running), ""},
		"is restarted in vain":      {running, always(restarting), appIsDown},
		"crashes every 4 s":         {running, restartingEvery(4 * time.Second), appIsDown},
		"crashes once":              {running, changingAt(3*time.Second, running, running+" InvocationID=2"), ""},
		"fails after 3 s":           {running, changingAt(3*time.Second, running, failed), appIsDown},
		"starts just in time":       {running, changingAt(114*time.Second, restarting, running), ""},
		"starts too late":           {running, changingAt(117*time.Second, restarting, running), appIsDown},
		"lacks its mount":           {running, always(neverRun), appIsDown},
		"lacks its unit file":       {running, nil, appIsDown},
		"fails an assertion":        {running, always("ActiveState=inactive"), appIsDown},
		"is skipped by a condition": {running, always("ActiveState=inactive ConditionResult=no"), ""},
		"is skipped by a command":   {running, always("ActiveState=inactive Result=exec-condition"), ""},
		"exits while idle":          {running, changingAt(time.Second, running, exited), ""},
		"exits with 0 in a loop":    {running, always(restarting + " ExecMainStatus=0"), appIsDown},
		"is stopped":                {running, always(exited + " Restart=always"), appIsDown},
		"was not running":           {exited, always(restarting), ""},
		"was static":                {running + " UnitFileState=static", always(neverRun), ""},
		"was enabled for one boot":  {running + " UnitFileState=enabled-runtime", always(neverRun), ""},
		"has a socket":              {running + " TriggeredBy=app.socket", always(neverRun), ""},
		"was static, and fails":     {running + " UnitFileState=static", always(failed), "units have failed: app.service"},
	} {
		runInVirtualTime(t, name, func(t *testing.T, h *fakeHost) {
			h.units = withApp(always(test.before))
			expectProblem(t, "the reboot", h.reboot(withApp(test.after)), test.problem)
			if waited := time.Since(h.bootEnd); waited > returnTime {
				t.Errorf("the run has ended %v after the boot, expected at most %v", waited, returnTime)
			}
		})
	}
}

func TestCommandMayChangeServicesBeforeItsReboot(t *testing.T) {
	for name, test := range map[string]struct{ state, problem string }{
		"stops the service":    {exited, appIsDown},
		"disables the service": {exited + " UnitFileState=disabled", ""},
		"removes the service":  {neverRun + " UnitFileState=", ""},
	} {
		runInVirtualTime(t, name, func(t *testing.T, h *fakeHost) {
			_, boot := h.runCommand(func() {
				h.units = withApp(always(test.state))
				h.shutDown()
			})
			h.bootWith(withApp(always(neverRun)))
			expectProblem(t, "the reboot", h.action.awaitBoot(t.Context(), nil, h.newSystemd(), *boot), test.problem)
		})
	}
}

func TestMissingServiceFailsEachRunUntilItsRepair(t *testing.T) {
	for name, repaired := range map[string]string{
		"started":  running,
		"disabled": failed + " UnitFileState=disabled",
		"removed":  neverRun + " UnitFileState=",
	} {
		runInVirtualTime(t, name, func(t *testing.T, h *fakeHost) {
			expectProblem(t, "the first reboot", h.reboot(withApp(always(restarting))), appIsDown)
			expectProblem(t, "a run without a reboot", h.runWithoutReboot(), appIsStillDown)
			expectProblem(t, "the second reboot", h.reboot(withApp(always(failed))), appIsDown)
			expectProblem(t, "the third reboot", h.reboot(nil), appIsDown)
			h.units = withApp(always(exited + " ExecMainStatus=1"))
			expectProblem(t, "a run after reset-failed", h.runWithoutReboot(), appIsStillDown)
			h.units = withApp(always(repaired))
			expectProblem(t, "a run after the repair", h.runWithoutReboot(), "")
			h.units = withApp(always(failed))
			expectProblem(t, "a later failure", h.runWithoutReboot(), "")
		})
	}
}

func TestRebootFailsWhileItsBrokenUnitIsFailed(t *testing.T) {
	runInVirtualTime(t, "mounts", func(t *testing.T, h *fakeHost) {
		h.units["old.mount"] = always(failed)
		expectProblem(t, "an earlier failure", h.reboot(nil), "")
		const problem = "these units have failed: new.mount; "
		expectProblem(t, "a new failure", h.reboot(map[string]fakeUnit{"new.mount": always(failed)}), problem)
		expectProblem(t, "a second reboot", h.reboot(nil), problem)
		expectProblem(t, "a run without a reboot", h.runWithoutReboot(), "since the last reboot: new.mount; ")
		h.units["new.mount"] = always(neverRun)
		expectProblem(t, "a run after reset-failed", h.runWithoutReboot(), "")
		h.units["new.mount"] = always(failed)
		expectProblem(t, "a later failure of that unit", h.runWithoutReboot(), "")
	})
}

func TestRunLastsUntilTheBootHasFinished(t *testing.T) {
	runInVirtualTime(t, "timeout", func(t *testing.T, h *fakeHost) {
		h.action.Timeout = time.Minute
		expectProblem(t, "a slow boot", h.reboot(withApp(always(restarting))), "its boot has not finished")
		expectProblem(t, "the next run", h.runWithoutReboot(), appIsStillDown)
	})
	runInVirtualTime(t, "stop", func(t *testing.T, h *fakeHost) {
		_, boot := h.runCommand(h.shutDown)
		h.bootWith(withApp(always(restarting)))
		stop := make(chan struct{})
		time.AfterFunc(time.Until(h.bootEnd)+time.Minute, func() { close(stop) })
		expectProblem(t, "a stop", h.action.awaitBoot(t.Context(), stop, h.newSystemd(), *boot), ErrCancelled.Error())
		expectProblem(t, "the next run", h.runWithoutReboot(), appIsStillDown)
	})
	runInVirtualTime(t, "restart of the agent", func(t *testing.T, h *fakeHost) {
		_, boot := h.runCommand(h.shutDown)
		h.bootWith(withApp(always(restarting)))
		ctx, cancel := context.WithDeadline(t.Context(), h.bootEnd.Add(time.Minute))
		defer cancel()
		if got := h.action.awaitBoot(ctx, nil, h.newSystemd(), *boot); got.Ending != Interrupted {
			t.Errorf("got %+v, expected an interruption", got)
		}
		expectProblem(t, "the next agent", h.action.awaitBoot(t.Context(), nil, h.newSystemd(), *boot), appIsDown)
	})
}

func TestScheduledShutdownHoldsARunOnlyIfItIsNear(t *testing.T) {
	const note = "a rollout does not wait for it"
	for _, test := range []struct {
		delay, timeout time.Duration
		expected       string
	}{
		{time.Minute, time.Hour, "the host is shutting down"},
		{45 * time.Minute, time.Hour, "the host is shutting down"},
		{5 * time.Minute, 2 * time.Minute, "has not shut down within the action's timeout"},
		{30 * time.Minute, 2 * time.Minute, "has not shut down within the action's timeout"},
		{31 * time.Minute, 2 * time.Minute, note},
		{10 * time.Hour, time.Hour, note},
	} {
		runInVirtualTime(t, fmt.Sprint(test.delay, " with ", test.timeout), func(t *testing.T, h *fakeHost) {
			h.action.Timeout = test.timeout
			report, _ := h.runCommand(func() { h.scheduleShutdown(test.delay) })
			got := report.Outcome.Problem + string(report.Output)
			if !strings.Contains(got, test.expected) || (report.Outcome.ExitCode == 0) != (test.expected == note) {
				t.Errorf("got %q and %+v, expected %q", got, report.Outcome, test.expected)
			}
		})
	}
	runInVirtualTime(t, "scheduled before the run", func(t *testing.T, h *fakeHost) {
		h.scheduleShutdown(time.Minute)
		if err := os.Chtimes(h.schedulePath, time.Time{}, time.Now().Add(-time.Second)); err != nil {
			t.Fatal(err)
		}
		expectProblem(t, "the run", h.runWithoutReboot(), "")
	})
	runInVirtualTime(t, "reboot before a late shutdown", func(t *testing.T, h *fakeHost) {
		report, boot := h.runCommand(func() {
			h.scheduleShutdown(10 * time.Hour)
			h.shutDown()
		})
		if boot == nil {
			t.Errorf("got %+v, expected a pending boot", report)
		}
	})
}

// The texts are the files that build 1c6d6724 writes at a shutdown, and after a reboot that has broken a unit.
func TestRebootFilesOfTheLastReleaseOpen(t *testing.T) {
	folder := t.TempDir()
	fixture.Write(t, filepath.Join(folder, "action-reboot.result"), `{"RunID":"ab-7","PID":812,`+
		`"End":"2027-01-03T02:00:00Z","Outcome":{"ExitCode":-1,`+
		`"Problem":"the host is shutting down","Forbidden":false},`+
		`"Ending":"interrupted","Boot":{"Limit":3600000000000,"ExcusedUnits":["old.service"]}}`, 0o600)
	fixture.Write(t, filepath.Join(folder, "action-reboot.units"), "app.service\ndata.mount\n", 0o600)
	fixture.Write(t, filepath.Join(folder, "systemctl"), `#!/bin/sh
case $1 in
is-system-running) echo degraded; exit 1 ;;
list-units) printf '%s loaded failed failed A unit\n' app.service old.service ;;
esac
`, 0o755)
	t.Setenv("PATH", folder)
	a := Action{LockFile: filepath.Join(folder, "action-reboot.lock"), RunID: "ab-7"}
	if got := fmt.Sprint(a.readBrokenUnits().failed); got != "[app.service data.mount]" {
		t.Errorf("got the failed units %s, expected app.service and data.mount", got)
	}
	report, _ := a.AwaitDetached(t.Context(), nil)
	expectProblem(t, "the pending boot", report, "these units have failed: app.service; ")
	if text, err := os.ReadFile(a.brokenUnitsPath()); string(text) != "app.service\n" {
		t.Errorf("got the stored units %q and %v, expected app.service", text, err)
	}
}

func TestNoteOutlastsARestartOfTheAgent(t *testing.T) {
	a := Action{User: "root", LockFile: filepath.Join(t.TempDir(), "action-patch.lock"), RunID: "1"}
	a.startResultFile(t.Context())(Report{Output: []byte("a note\n")}, nil)
	if report, _ := a.AwaitDetached(t.Context(), nil); string(report.Output) != "a note\n" {
		t.Errorf("got %+v, expected the note", report)
	}
}
