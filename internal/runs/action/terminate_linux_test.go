package action

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// stopWhenReady runs a command, and stops it once it has created the file $D/ready. It returns the content of $D/log.
func stopWhenReady(t *testing.T, line string, kill <-chan struct{}) (Report, string) {
	t.Helper()
	for _, program := range []string{"bash", "perl", "timeout"} {
		if _, err := exec.LookPath(program); err != nil {
			missing.Skipf(t, "%v", err)
		}
	}
	folder := t.TempDir()
	a := newOwnAction(t, "export D="+folder+"; "+line)
	a.Kill = kill
	ctx, cancel := context.WithCancelCause(t.Context())
	reportCh := make(chan Report)
	go func() { reportCh <- a.runAsChild(ctx) }()
	waitUntil(t, func() bool { _, err := os.Stat(filepath.Join(folder, "ready")); return err == nil })
	cancel(ErrCancelled)
	report := <-reportCh
	log, _ := os.ReadFile(filepath.Join(folder, "log")) // missing if the command has logged nothing
	return report, string(log)
}

// perlProgram returns a program that logs its signals, and exits with 0 after the last signal of the list.
func perlProgram(last string) string {
	return `perl -e 'for $s (qw(INT TERM)) { $SIG{$s} = sub { open L, ">>$ENV{D}/log"; print L "$_[0] "; close L; ` +
		`exit if $_[0] eq "` + last + `" } } open R, ">$ENV{D}/ready"; sleep 1 for 1..60'`
}

func TestStoppedActionEndsCleanly(t *testing.T) {
	const nextLine, trap = "; printf next >>$D/log", `trap 'sleep 1.5; printf cleaned >>$D/log; exit' TERM; `
	script := func(text string) string { return "bash -c " + shell.Quote(text) }
	for name, test := range map[string]struct{ line, log string }{
		"program gets SIGINT":       {perlProgram("INT") + nextLine, "INT "},
		"SIGTERM follows":           {perlProgram("TERM") + nextLine, "INT TERM "},
		"trap runs undisturbed":     {trap + perlProgram("INT") + nextLine, "INT cleaned"},
		"script under a time limit": {"timeout 60 " + script(trap+perlProgram("INT")+nextLine) + nextLine, "INT cleaned"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if report, log := stopWhenReady(t, test.line, nil); log != test.log || report.IsKilled {
				t.Errorf("got the log %q and %+v, expected %q without a kill", log, report, test.log)
			}
		})
	}
}

// A stop must also reach a program that its shell is just starting.
func TestStopReachesProgramsThatStartMeanwhile(t *testing.T) {
	const line = `for i in $(seq 200); do sleep 60 & [ $i = 20 ] && : >$D/ready; done; wait`
	if report, _ := stopWhenReady(t, line, nil); report.IsKilled {
		t.Errorf("got %+v, expected an end without a kill", report)
	}
}

func TestKillEndsACleanupAtOnce(t *testing.T) {
	kill := make(chan struct{})
	close(kill)
	line := `trap '' TERM; ` + perlProgram("none") + "; printf next >>$D/log"
	if report, log := stopWhenReady(t, line, kill); !report.IsKilled || strings.Contains(log, "next") {
		t.Errorf("got the log %q and %+v, expected a kill", log, report)
	}
}

func TestRunEndsWithItsKilledShell(t *testing.T) {
	folder := t.TempDir()
	// The shell waits until its daemon has left the session.
	line := "cd " + folder + `; (setsid sh -c 'echo $$ >daemon; exec sleep 60' >/dev/null 2>&1 &); ` +
		`until [ -s daemon ]; do sleep 0.01; done; sh -c 'echo $$ >copy; kill -KILL $PPID; exec sleep 60'; true`
	if report := newOwnAction(t, line).runAsChild(t.Context()); report.Signal != syscall.SIGKILL {
		t.Fatalf("got %+v, expected a killed shell", report)
	}
	for name, isExpected := range map[string]bool{"copy": false, "daemon": true} {
		text, _ := os.ReadFile(filepath.Join(folder, name)) // the conversion reports a missing file
		pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
		if err != nil {
			t.Fatal(err)
		}
		p, isRunning := readProcess(pid)
		if isRunning {
			p.sendSignal(syscall.SIGKILL)
		}
		if isRunning != isExpected {
			t.Errorf("the %s is running: got %t, expected %t", name, isRunning, isExpected)
		}
	}
}
