package action

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// serveOrder calls runService in this process for the descriptor orders, and returns the report.
func serveOrder(t *testing.T, orders int) (Report, error) {
	t.Helper()
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	err = runService(strconv.Itoa(os.Getpid()), strconv.Itoa(orders), strconv.Itoa(int(writer.Fd())))
	writer.Close()
	text, readErr := io.ReadAll(reader)
	if readErr != nil {
		t.Fatal(readErr)
	}
	var r Report
	if len(text) > 0 {
		if err := json.Unmarshal(text, &r); err != nil {
			t.Fatal(err)
		}
	}
	return r, err
}

func TestServiceReportsOutcomeAndOutput(t *testing.T) {
	for line, want := range map[string]string{
		"echo done; exit 3":             "3 done\n",
		"yes | head -c 100000":          "0 " + strings.Repeat("y\n", maxOutput/2),
		"head -c 10000 /dev/zero":       "0 " + strings.Repeat("\x00", maxOutput),
		"echo begun; exec sleep 100000": "-1 begun\nended: it took too long, and may be half done",
	} {
		limit := time.Minute
		if strings.Contains(line, "sleep") {
			limit = 500 * time.Millisecond
		}
		orders, err := writeOrder(serviceOrder{Line: line, Limit: limit})
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(orders)
		r, err := serveOrder(t, orders)
		if got := strconv.Itoa(r.Outcome.ExitCode) + " " + string(r.Output) + r.Outcome.Problem; err != nil || got != want {
			t.Errorf("%s: got %.100q, %v, want %.100q", line, got, err, want)
		}
	}
}

// Threat L14: after the agent has exited, another user's process may have its pid.
func TestServiceRunsNothingButAnOrder(t *testing.T) {
	ran := filepath.Join(t.TempDir(), "ran")
	text, err := json.Marshal(serviceOrder{Line: "touch " + ran, Limit: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), orderName)
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	other, err := unix.MemfdCreate("other", unix.MFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(other)
	if _, err := unix.Write(other, text); err != nil {
		t.Fatal(err)
	}
	for what, orders := range map[string]int{"a file": int(file.Fd()), "another file in memory": other, "nothing": 1 << 20} {
		if r, err := serveOrder(t, orders); err == nil || r.Output != nil {
			t.Errorf("%s: got %+v, %v, want an error", what, r, err)
		}
	}
	if _, err := os.Stat(ran); err == nil {
		t.Error("it ran")
	}
}

// fakeSystemdRun puts a script named systemd-run first on the PATH.
func fakeSystemdRun(t *testing.T, script string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "systemd-run"), []byte("#!/bin/sh\n"+script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

// runGivenCommand is a script that runs the command as systemd-run does, with the variables from --setenv.
const runGivenCommand = `while [ "$1" != -- ]; do case $1 in --setenv=*) export "${1#*=}";; esac; shift; done; shift; "$@"`

func TestActionOfSystemdIsReported(t *testing.T) {
	for what, script := range map[string]string{
		"waited for":                   runGivenCommand,
		"lost from sight":              "(" + runGivenCommand + ") >/dev/null 2>&1 & sleep 0.2; exit 1", // as when systemd re-executes itself
		"reported as failed by itself": runGivenCommand + "; exit 1",
	} {
		fakeSystemdRun(t, script)
		r, err := Action{Name: "x", Line: "sleep 0.5; echo done; exit 3"}.runAsService(t.Context(), time.Minute, nil)
		if err != nil || r.Outcome != (Outcome{ExitCode: 3}) || string(r.Output) != "done\n" {
			t.Errorf("%s: got %+v, %v", what, r, err)
		}
	}
}

// After errNotStarted, the caller runs the action itself, so the service must never start it later.
func TestActionThatSystemdDoesNotRunHasNotBegun(t *testing.T) {
	ran := filepath.Join(t.TempDir(), "ran")
	gate, late := filepath.Join(t.TempDir(), "gate"), filepath.Join(t.TempDir(), "late")
	if err := unix.Mkfifo(gate, 0o600); err != nil {
		t.Fatal(err)
	}
	for what, script := range map[string]string{
		"refused":          "echo no >&2; exit 1",
		"started too late": "(cat " + gate + "; " + runGivenCommand + "; touch " + late + ") >/dev/null 2>&1 & exit 1",
	} {
		fakeSystemdRun(t, script)
		if _, err := (Action{Name: "x", Line: "touch " + ran}).runAsService(t.Context(), time.Minute, nil); !errors.Is(err, errNotStarted) {
			t.Errorf("%s: got %v, want %v", what, err, errNotStarted)
		}
	}
	if err := os.WriteFile(gate, nil, 0); err != nil { // the late service starts now
		t.Fatal(err)
	}
	waitUntil(t, func() bool { _, err := os.Stat(late); return err == nil })
	if _, err := os.Stat(ran); err == nil {
		t.Error("it ran")
	}
}

// The service of an earlier action starts late, when its descriptor numbers refer to the order of a later action.
func TestLateServiceDoesNotRunALaterAction(t *testing.T) {
	ran, saved := filepath.Join(t.TempDir(), "ran"), filepath.Join(t.TempDir(), "saved")
	for _, script := range []string{
		`for flag; do case $flag in --setenv=*) echo "$flag";; esac; done >` + saved + "; exit 1",
		`while [ "$1" != -- ]; do shift; done; set -- $(cat ` + saved + `) "$@"; ` + runGivenCommand,
	} {
		fakeSystemdRun(t, script)
		if _, err := (Action{Name: "x", Line: "touch " + ran}).runAsService(t.Context(), time.Minute, nil); !errors.Is(err, errNotStarted) {
			t.Errorf("got %v, want %v", err, errNotStarted)
		}
	}
	if _, err := os.Stat(ran); err == nil {
		t.Error("the later action ran, want the service to refuse it")
	}
}

func TestStoppingAgentLeavesAnActionToSystemd(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	fakeSystemdRun(t, runGivenCommand)
	done := filepath.Join(t.TempDir(), "done")
	stopping := make(chan struct{})
	close(stopping)
	begin := time.Now()
	r, err := Action{Name: "x", Line: "sleep 12; touch " + done}.runAsService(t.Context(), time.Minute, stopping)
	if err != nil || !strings.Contains(r.Outcome.Problem, "does not wait") || time.Since(begin) < stopGraceTime {
		t.Errorf("got %+v, %v after %v", r, err, time.Since(begin))
	}
	waitUntil(t, func() bool { _, err := os.Stat(done); return err == nil })
}

func TestCancelEndsAnActionThatSystemdRuns(t *testing.T) {
	fakeSystemdRun(t, runGivenCommand)
	mark := filepath.Join(t.TempDir(), "begun")
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	reports := make(chan Report)
	go func() {
		line := "echo begun; touch " + mark + "; exec sleep 30"
		r, _ := Action{Name: "x", Line: line}.runAsService(ctx, time.Minute, nil)
		reports <- r
	}()
	waitUntil(t, func() bool { _, err := os.Stat(mark); return err == nil })
	cancel(ErrCancelled)
	if r := <-reports; r.Outcome.Problem != ErrCancelled.Error() || string(r.Output) != "begun\n" {
		t.Errorf("got %+v, want a cancelled action with its output", r)
	}
}

func TestRestartedServiceDoesNotRunItsActionAgain(t *testing.T) {
	orders, err := writeOrder(serviceOrder{Line: "echo begun", Limit: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(orders)
	if r, err := serveOrder(t, orders); err != nil || string(r.Output) != "begun\n" {
		t.Fatalf("got %q and %v, want a run", r.Output, err)
	}
	if r, err := serveOrder(t, orders); !errors.Is(err, io.EOF) {
		t.Errorf("got %q and %v after the restart, want an empty order", r.Output, err)
	}
}

func TestFailureWithoutAnAgentReachesTheJournal(t *testing.T) {
	orders, orderErr := writeOrder(serviceOrder{Line: "echo broken; exit 100", Limit: time.Minute})
	reader, writer, pipeErr := os.Pipe()
	if err := errors.Join(orderErr, pipeErr); err != nil {
		t.Fatal(err)
	}
	defer unix.Close(orders)
	defer writer.Close()
	reader.Close()
	err := runService(strconv.Itoa(os.Getpid()), strconv.Itoa(orders), strconv.Itoa(int(writer.Fd())))
	if err == nil || !strings.Contains(err.Error(), `exit code 100: output="broken`) {
		t.Errorf("got %v, want the exit code and the output", err)
	}
}
