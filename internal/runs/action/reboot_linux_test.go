package action

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/test/fixture"
)

// fakeSystemctl installs a systemctl that reads its answers from files. setState replaces the state of the host and its
// failed units. A unit whose name begins with "old" has failed at the boot, and any other unit in the far future.
func fakeSystemctl(t *testing.T) (setState func(state string, failedUnits ...string)) {
	dir := t.TempDir()
	fixture.Write(t, dir+"/systemctl", `#!/bin/sh
case $1 in
is-system-running) exec /bin/cat `+dir+`/state ;;
list-units) exec /bin/cat `+dir+`/failed ;;
esac
shift 4
for unit; do case $unit in old*) echo 1 ;; *) echo 999999999999999 ;; esac; echo; done
`, 0o755)
	t.Setenv("PATH", dir)
	return func(state string, failedUnits ...string) {
		var list string
		for _, unit := range failedUnits {
			list += unit + " loaded failed failed A service\n"
		}
		fixture.Write(t, dir+"/failed", list, 0o644)
		fixture.Write(t, dir+"/state", state, 0o644)
	}
}

func TestRebootFailsWhileItsBrokenUnitIsFailed(t *testing.T) {
	setState := fakeSystemctl(t)
	a := Action{LockFile: filepath.Join(t.TempDir(), "action-reboot.lock"), RunID: "1"}
	// run finishes a successful command in the current state. If the host reboots, it comes back with failedUnits.
	run := func(failedUnits ...string) string {
		ctx, cancel := context.WithTimeout(t.Context(), fixture.Patience)
		defer cancel()
		stopped, stop := context.WithCancel(ctx)
		stop()
		finish := a.startResultFile(ctx)
		finish(a.finishRun(ctx, stopped, time.Now(), Report{}))
		setState("degraded", failedUnits...)
		report, _ := a.AwaitDetached(ctx, nil)
		return report.Outcome.Problem
	}
	expect := func(step, got, expected string) {
		t.Helper()
		if !strings.Contains(got, expected) || (got == "") != (expected == "") {
			t.Errorf("%s: got %q, expected %q", step, got, expected)
		}
	}
	setState("stopping", "old-a")
	expect("an earlier failure", run("old-a"), "")
	setState("stopping", "old-a", "app")
	expect("a failure at the shutdown and at the boot", run("old-a", "app"), "have failed: app")
	setState("stopping", "old-a")
	expect("a new failure", run("old-a", "old-b"), "have failed: old-b")
	setState("stopping", "old-a", "old-b")
	expect("a second reboot", run("old-a", "old-b"), "have failed: old-b")
	expect("a run without a reboot", run("old-a"), "since the last reboot: old-b")
	expect("a run after the repair", run("old-a", "old-b"), "")
	expect("a later failure of that unit", run(), "")
}

func TestRunLastsUntilTheBootHasFinished(t *testing.T) {
	fakeSystemctl(t)("starting")
	a := Action{LockFile: filepath.Join(t.TempDir(), "action-reboot.lock")}
	if got := a.awaitBoot(t.Context(), nil, pendingBoot{Limit: bootPollInterval}); got.Ending != TimedOut {
		t.Errorf("got %+v, expected a timeout", got)
	}
	stop := make(chan struct{})
	close(stop)
	if got := a.awaitBoot(t.Context(), stop, pendingBoot{Limit: time.Hour}); got.Outcome.Problem != ErrCancelled.Error() {
		t.Errorf("got %+v, expected a stopped run", got)
	}
}
