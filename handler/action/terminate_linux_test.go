package action

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/secgossip/secgossip/internal/shell"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// stopWhenReady runs a command, and stops it once it has created the file $D/ready. It returns the content of $D/log.
func stopWhenReady(t *testing.T, line string, kill <-chan struct{}) (Report, string) {
	t.Helper()
	return cancelWhenReady(t, line, ErrCancelled, kill)
}

// cancelWhenReady is like stopWhenReady, but takes the cause of the end.
func cancelWhenReady(t *testing.T, line string, cause error, kill <-chan struct{}) (Report, string) {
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
	cancel(cause)
	report := <-reportCh
	log, _ := os.ReadFile(filepath.Join(folder, "log")) // missing if the command has logged nothing
	return report, string(log)
}

// perlProgram returns a program that logs its signals, and exits with 0 after the last signal of the list.
func perlProgram(last string) string {
	return `perl -e 'for $s (qw(INT TERM)) { $SIG{$s} = sub { open L, ">>$ENV{D}/log"; print L "$_[0] "; close L; ` +
		`exit if $_[0] eq "` + last + `" } } open R, ">$ENV{D}/ready"; sleep 1 for 1..60'`
}

// slowProgram needs 2 s for its cleanup after SIGINT, which SIGTERM would abort.
const slowProgram = `perl -e '$SIG{INT} = sub { sleep 2; open L, ">>$ENV{D}/log"; print L "program "; exit 1 }; ` +
	`open R, ">$ENV{D}/ready"; sleep 60'`

// pausingWrapper is named su, and pauses itself together with its child as su and sudo do.
const pausingWrapper = `(exec -a su perl -MPOSIX -e 'exec @ARGV unless $p = fork; ` +
	`while (waitpid($p, WUNTRACED) and WIFSTOPPED(${^CHILD_ERROR_NATIVE})) { kill STOP, $$; kill CONT, $p }' `

func TestStoppedActionEndsCleanly(t *testing.T) {
	const nextLine, trap = "; printf next >>$D/log", `trap 'sleep 1.5; printf cleaned >>$D/log; exit' TERM; `
	const exitTrap = `trap 'printf cleaned >>$D/log' EXIT; `
	script := func(text string) string { return "bash -c " + shell.Quote(text) }
	for name, test := range map[string]struct{ line, log string }{
		"program gets SIGINT":          {perlProgram("INT") + nextLine, "INT "},
		"program has time to clean up": {slowProgram + nextLine, "program "},
		"SIGTERM follows an ignored SIGINT": {
			strings.Replace(perlProgram("TERM"), "open R", `$SIG{INT} = "IGNORE"; open R`, 1) + nextLine, "TERM ",
		},
		"exit trap runs last": {exitTrap + slowProgram + nextLine, "program cleaned"},
		"exit traps run from the inside": {
			`trap 'printf " outer" >>$D/log' EXIT; ` + script("set -e; "+exitTrap+slowProgram+nextLine) + nextLine,
			"program cleaned outer",
		},
		"exit trap under a time limit": {"timeout 60 " + script(exitTrap+slowProgram+nextLine) + nextLine, "program cleaned"},
		"exit trap under su": {
			pausingWrapper + "timeout 60 " + script(exitTrap+slowProgram+nextLine) + ")" + nextLine, "program cleaned",
		},
		"trap runs with -e": {"set -e; " + trap + slowProgram + nextLine, "program cleaned"},
		"program waits for its shell": {
			`perl -e '$SIG{INT} = sub {}; system @ARGV' ` + script(exitTrap+perlProgram("INT")+nextLine) + nextLine,
			"INT cleaned",
		},
		"trap runs undisturbed":     {trap + perlProgram("INT") + nextLine, "INT cleaned"},
		"script under a time limit": {"timeout 60 " + script(trap+perlProgram("INT")+nextLine) + nextLine, "INT cleaned"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			begin := time.Now()
			if report, log := stopWhenReady(t, test.line, nil); log != test.log || report.IsKilled {
				t.Errorf("got the log %q and %+v, expected %q without a kill", log, report, test.log)
			}
			if waited := time.Since(begin); waited >= CleanupTime*2/3 {
				t.Errorf("the stop has taken %v, expected an end before the late SIGTERM", waited)
			}
		})
	}
}

// A stopping agent allows only graceTime. The late SIGTERM must fit into that time, and must continue the shell.
func TestProgramThatCarriesOnGetsALateSIGTERM(t *testing.T) {
	t.Parallel()
	begin := time.Now()
	line := `trap 'printf cleaned >>$D/log' EXIT; ` + perlProgram("none") + "; printf next >>$D/log"
	report, log := cancelWhenReady(t, line, errors.New("the agent is stopping"), nil)
	if (log != "INT TERM cleaned" && log != "INT cleanedTERM ") || !report.IsKilled {
		t.Errorf("got the log %q and %+v, expected both signals, the trap and a kill", log, report)
	}
	if waited := time.Since(begin); waited >= CleanupTime*2/3 {
		t.Errorf("the stop has taken %v, expected about %v", waited, graceTime)
	}
}

// A stop must also reach a program that its shell is just starting.
func TestStopReachesProgramsThatStartMeanwhile(t *testing.T) {
	const line = `for i in $(seq 200); do sleep 60 & [ $i = 20 ] && : >$D/ready; done; wait`
	if report, _ := stopWhenReady(t, line, nil); report.IsKilled {
		t.Errorf("got %+v, expected an end without a kill", report)
	}
}

// Bash may complete a fork or an exec after SIGTERM. A test cannot provoke that, so traps start the late programs.
func TestProgramThatStartsLateGetsSIGTERM(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the late SIGTERM")
	}
	t.Parallel()
	for name, trap := range map[string]string{
		"fork": "late() { " + perlProgram("TERM") + " & }; trap late EXIT; ",
		"exec": "late() { exec " + perlProgram("TERM") + "; }; trap late TERM; ",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			report, log := stopWhenReady(t, trap+perlProgram("INT")+" || true; sleep 60", nil)
			if log != "INT TERM " || report.IsKilled {
				t.Errorf("got the log %q and %+v, expected SIGTERM and no kill", log, report)
			}
		})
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
