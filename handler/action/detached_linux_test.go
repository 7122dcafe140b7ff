package action

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// leaveToService starts an action as a service, and stops waiting as an agent does at its exit. The command continues
// with line when the caller calls proceed.
func leaveToService(t *testing.T, line string) (a Action, proceed func()) {
	fakeSystemdRun(t, "("+runGivenCommand+") >/dev/null 2>&1 & exec sleep 60")
	begun, gate := filepath.Join(t.TempDir(), "begun"), filepath.Join(t.TempDir(), "gate")
	a = newOwnAction(t, "touch "+begun+"; until [ -e "+gate+" ]; do sleep 0.05; done; "+line)
	a.RunID = "0a"
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		waitUntil(t, func() bool { _, err := os.Stat(begun); return err == nil })
		cancel()
	}()
	if r, err := a.runAsService(ctx, time.Minute, nil); err != nil || r.Ending != Interrupted {
		t.Fatalf("got %+v and %v, want an interrupted wait", r, err)
	}
	return a, func() {
		if err := os.WriteFile(gate, nil, 0o600); err != nil {
			t.Error(err)
		}
	}
}

func TestNextAgentGetsTheResultOfADetachedAction(t *testing.T) {
	for line, want := range map[string]Report{
		"true":             {},
		"exit 3":           {Outcome: Outcome{ExitCode: 3}},
		"kill -KILL $PPID": {Outcome: NotCompleted("the action has left no result"), Ending: Interrupted},
	} {
		a, proceed := leaveToService(t, line)
		other := a
		other.RunID = "0b"
		if !a.IsDetached() || other.IsDetached() {
			t.Errorf("got %t for the run and %t for another run, want only the run", a.IsDetached(), other.IsDetached())
		}
		before := time.Now()
		proceed()
		got, end := a.AwaitDetached(t.Context(), nil)
		if got.Outcome != want.Outcome || got.Ending != want.Ending || end.Before(before) {
			t.Errorf("%s: got %+v at %v, want %+v after %v", line, got, end, want, before)
		}
	}
}

func TestNextAgentCanStopADetachedAction(t *testing.T) {
	a, _ := leaveToService(t, "true")
	stop := make(chan struct{})
	close(stop)
	if got, _ := a.AwaitDetached(t.Context(), stop); got.Outcome.Problem != errServiceStopped.Error() || got.IsKilled {
		t.Errorf("got %+v, want %v without a kill", got, errServiceStopped)
	}
}
