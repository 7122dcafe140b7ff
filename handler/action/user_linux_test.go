package action

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// newOwnAction returns an action of the current user.
func newOwnAction(t *testing.T, line string) Action {
	user := strconv.Itoa(os.Geteuid())
	if _, err := FindAccount(user); err != nil {
		missing.Skipf(t, "%v", err)
	}
	return Action{Name: "x", Line: line, User: user, LockFile: filepath.Join(t.TempDir(), "lock")}
}

func TestActionWithAUserRunsInBash(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		missing.Skipf(t, "%v", err)
	}
	defer syscall.Umask(syscall.Umask(0o077))
	for line, want := range map[string]string{
		"echo {a,b}; echo c >&2":     "0 a b\n",
		"umask":                      "0 0022\n",
		"false\necho late":           "1 ",
		"yes | head -n 1\necho late": "0 y\nlate\n",
		`[ . -ef ~ ] || [ ! -x ~ ]`:  "0 ",
	} {
		r := newOwnAction(t, line).runAsChild(t.Context())
		if got := fmt.Sprint(r.Outcome.ExitCode, " ", r.Stdout); got != want {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
	}
}

// Threat L14.
func TestActionRunsAsItsUserOrNotAtAll(t *testing.T) {
	a := newOwnAction(t, "echo $(id -un) $(id -G) $PWD > /dev/stderr")
	a.User = "daemon"
	// The child changes its user while it shares this process's memory, so the kernel makes both undumpable. Later
	// tests would then need CAP_SYS_PTRACE, which root lacks in a container.
	defer unix.Prctl(unix.PR_SET_DUMPABLE, 1, 0, 0, 0)
	r := a.runAsChild(t.Context())
	if os.Geteuid() != 0 {
		if r.Ending != NotStarted || !strings.Contains(r.Outcome.Problem, "the agent must be root") {
			t.Errorf("got %+v, want a refusal of the other user", r)
		}
		t.Skip("the rest needs root")
	}
	want, err := exec.Command("sh", "-c", "echo daemon $(id -G daemon) ~daemon").Output()
	if err != nil || r.Stderr.String() != string(want) {
		t.Errorf("got %+v, want %q (%v)", r, want, err)
	}
}

func TestLargestAnswerPassesThroughSystemd(t *testing.T) {
	fakeSystemdRun(t, runGivenCommand)
	a := newOwnAction(t, "head -c 1048576 /dev/zero | tee /dev/stderr")
	a.MaxAnswer = 1 << 20
	if r, err := a.runAsService(t.Context(), time.Minute, nil); err != nil || len(r.Answer) != a.MaxAnswer {
		t.Errorf("got %d bytes, %+v and %v, want %d bytes", len(r.Answer), r.Outcome, err, a.MaxAnswer)
	}
}

func isAlive(pid string) bool {
	arguments, _ := os.ReadFile("/proc/" + strings.TrimSpace(pid) + "/cmdline") // empty for a zombie
	return len(arguments) > 0
}

func isIdle(a Action) bool {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return a.AwaitIdle(ctx) == nil
}

// Threat L14.
func TestRunOfAKilledAgentNeverOverlapsTheNextRun(t *testing.T) {
	a := newOwnAction(t, "true")
	pidFile := filepath.Join(t.TempDir(), "pid")
	agent := exec.CommandContext(t.Context(), "/proc/self/exe")
	agent.Dir = filepath.Dir(a.LockFile)
	agent.Env = []string{userVariable + "=" + a.User, runVariable + "=sleep 100 & echo $! > " + pidFile + "; wait"}
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	var child []byte
	waitUntil(t, func() bool { child, _ = os.ReadFile(pidFile); return len(child) > 0 })
	ctx, cancel := context.WithTimeout(t.Context(), 3*lockPollInterval)
	defer cancel()
	if got := a.runAsChild(ctx).Outcome; !strings.Contains(got.Problem, "an earlier run") {
		t.Errorf("got %+v, want a wait for the earlier run", got)
	}
	_ = agent.Process.Kill()
	_ = agent.Wait()
	waitUntil(t, func() bool { return isIdle(a) && !isAlive(string(child)) })
}

func TestDaemonOfAnActionSurvivesAndBlocksNothing(t *testing.T) {
	a := newOwnAction(t, "sleep 100 >/dev/null 2>&1 & printf $!")
	daemon := a.runAsChild(t.Context()).Stdout.String()
	pid, err := strconv.Atoi(daemon)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Kill(pid, syscall.SIGKILL)
	waitUntil(t, func() bool { return isIdle(a) && isAlive(daemon) })
}

// forNestedWork calls test with actions whose work has its own process group or session. awaitWork returns its pid.
func forNestedWork(t *testing.T, test func(a Action, awaitWork func() string)) {
	for _, wrapper := range []string{"timeout 100", "exec setsid -f -w"} {
		for _, user := range []string{"", strconv.Itoa(os.Geteuid())} {
			pidFile := filepath.Join(t.TempDir(), "pid")
			a := newOwnAction(t, wrapper+" sh -c 'echo $$ > "+pidFile+"; exec sleep 100'; true")
			a.User = user
			test(a, func() string {
				var pid []byte
				waitUntil(t, func() bool { pid, _ = os.ReadFile(pidFile); return len(pid) > 0 })
				return string(pid)
			})
		}
	}
}

// Threat L14.
func TestKilledActionLeavesNoWorkInAnotherGroup(t *testing.T) {
	forNestedWork(t, func(a Action, awaitWork func() string) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		reports := make(chan Report, 1)
		go func() { reports <- a.runAsChild(ctx) }()
		work := awaitWork()
		cancel()
		if r := <-reports; isAlive(work) {
			t.Errorf("%q: got %+v while the work continues, want no process", a.Line, r.Outcome)
		}
	})
}

// Threat L14.
func TestKilledAgentLeavesNoWorkInAnotherGroup(t *testing.T) {
	forNestedWork(t, func(a Action, awaitWork func() string) {
		agent := exec.CommandContext(t.Context(), "/proc/self/exe")
		agent.Dir = filepath.Dir(a.LockFile)
		agent.Env = []string{userVariable + "=" + a.User, runVariable + "=" + a.Line}
		if err := agent.Start(); err != nil {
			t.Fatal(err)
		}
		work := awaitWork()
		_ = agent.Process.Kill()
		_ = agent.Wait()
		waitUntil(t, func() bool { return !isAlive(work) })
	})
}

func TestFinalSetsidDetaches(t *testing.T) {
	for line, want := range map[string]int{"true\nsetsid false": 0, "setsid false\ntrue": 1} {
		if got := newOwnAction(t, line).runAsChild(t.Context()).Outcome; got.ExitCode != want {
			t.Errorf("%q: got %+v, want the exit code %d", line, got, want)
		}
	}
}

// Threat L14.
func TestOtherUserGetsItsOwnSessionKeyring(t *testing.T) {
	runtime.LockOSThread() // the thread and its keyring end with the test
	own, err := unix.KeyctlInt(unix.KEYCTL_JOIN_SESSION_KEYRING, 0, 0, 0, 0)
	if err != nil {
		t.Skipf("this host has no keyrings: %v", err)
	}
	for _, user := range []*syscall.Credential{nil, {Uid: 1}} {
		err := leaveSessionKeyring(&exec.Cmd{SysProcAttr: &syscall.SysProcAttr{Credential: user}})
		got, _ := unix.KeyctlGetKeyringID(unix.KEY_SPEC_SESSION_KEYRING, false)
		if err != nil || (got == own) != (user == nil) {
			t.Errorf("%v: got keyring %d and %v, want %d only for the same user", user, got, err, own)
		}
	}
}

func TestCommandIsInNoArgumentAndNoVariable(t *testing.T) {
	r := newOwnAction(t, "cat /proc/$$/cmdline\nenv\n: planted").runAsChild(t.Context())
	if r.Outcome.ExitCode != 0 || strings.Contains(r.Stdout.String(), "planted") {
		t.Errorf("got %+v and %q, want a success without the command", r.Outcome, r.Stdout)
	}
}

func TestStoppedActionPrintsItsLine(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		missing.Skipf(t, "%v", err)
	}
	for line, want := range map[string]string{
		"true\nn=$(grep -c x /dev/null)\ntrue": "1 the action stopped at line 2\n",
		"true\nfalse && true":                  "1 ",
		"f() {\nfalse\n}\nf":                   "1 ",
		"true\n(false)\ntrue":                  "1 the action stopped at line 2\n",
		"set -E\n(false; true) | cat":          "0 ",
		"set +e\nfalse\ntrue":                  "0 ",
		"false; true":                          "1 ",
	} {
		r := newOwnAction(t, line).runAsChild(t.Context())
		if got := fmt.Sprint(r.Outcome.ExitCode, " ", r.Stderr); got != want {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
	}
}

func TestEachActionStopsAtItsFirstFailure(t *testing.T) {
	for line, expected := range map[string]int{
		"false; true": 1, "false\ntrue": 1, "for step in false true; do $step; done": 1,
		"if true; then false; true; fi": 1,
		"set +e; false; true":           0, "false || true": 0, "[ -f /missing ] && false; true": 0, "false | true": 0,
	} {
		for _, a := range []Action{newOwnAction(t, line), {Name: "text", Line: line}} {
			if got := a.runAsChild(t.Context()).Outcome; got.ExitCode != expected {
				t.Errorf("%q as the user %q: got %+v, expected exit code %d", line, a.User, got, expected)
			}
		}
	}
}

func TestUnfinishedCommandFails(t *testing.T) {
	for _, line := range []string{"echo dump |", "true\necho dump |", "true &&"} {
		if r := newOwnAction(t, line).runAsChild(t.Context()); r.Outcome.ExitCode == 0 {
			t.Errorf("%q: got %+v, want a failure", line, r.Outcome)
		}
	}
}

func TestUnknownUserGetsAFix(t *testing.T) {
	const want = "user \"no-such-user\" was not found; create it, or correct `user`"
	if _, err := FindAccount("no-such-user"); err == nil || err.Error() != want {
		t.Errorf("got %v, want %q", err, want)
	}
}
