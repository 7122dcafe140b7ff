package action

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// If askVariable is set, the test binary requests the action with that name. If runVariable is set, it acts
// as an agent that runs that command.
const (
	askVariable  = "TEST_ASK"
	runVariable  = "TEST_RUN"
	userVariable = "TEST_USER" // the user for runVariable

	runCountVariable = "TEST_RUN_COUNT" // the number of concurrent runs; default: 1
)

func TestMain(m *testing.M) {
	Main()
	if name := os.Getenv(askVariable); name != "" {
		if inner, ok := strings.CutPrefix(name, "below "); ok {
			unix.CloseOnExec(Descriptor) // close it in the child, as Python does
			cmd := exec.Command("/proc/self/exe")
			cmd.Env, cmd.Stdout = []string{askVariable + "=" + inner}, os.Stdout
			if err := cmd.Run(); err != nil {
				panic(err)
			}
			os.Exit(0)
		}
		outcome, err := Ask(context.Background(), name)
		fmt.Printf("%d %s %v", outcome.ExitCode, outcome.Problem, err)
		os.Exit(0)
	}
	if line := os.Getenv(runVariable); line != "" {
		a := Action{Line: line, User: os.Getenv(userVariable), LockFile: "lock"}
		runCount, _ := strconv.Atoi(os.Getenv(runCountVariable))
		for range runCount - 1 {
			go a.runAsChild(context.Background())
		}
		a.runAsChild(context.Background())
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// ask requests an action from a child process and returns its output. The child receives handles from
// Descriptor on.
func ask(t *testing.T, handles []*os.File, name string) string {
	t.Helper()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = []string{askVariable + "=" + name}
	cmd.ExtraFiles = append(make([]*os.File, Descriptor-3), handles...)
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func TestOnlyProcessesWithTheHandleGetAnAnswer(t *testing.T) {
	var heard []string
	server, err := Open(func(_ context.Context, name string) Outcome {
		heard = append(heard, name)
		if name == "bad" {
			return NotCompleted("no " + name)
		}
		return Outcome{ExitCode: 7}
	})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	for _, row := range []struct {
		handles    []*os.File
		name, want string
	}{
		{server.Handles(), "reload", "7  <nil>"},
		{server.Handles(), "below below reload", "7  <nil>"},
		{server.Handles(), "bad", "-1 no bad <nil>"},
		{server.Handles(), "a b", `0  "a b": an action's name must be`},
		{nil, "reload", "0  " + ErrNone.Error()},
	} {
		if got := ask(t, row.handles, row.name); !strings.HasPrefix(got, row.want) {
			t.Errorf("%q: got %q, want %q", row.name, got, row.want)
		}
	}
	server.Close()
	if got := ask(t, server.Handles(), "reload"); strings.HasPrefix(got, "7") {
		t.Errorf("after the end: got %q", got)
	}
	if want := []string{"reload", "reload", "bad"}; !slices.Equal(heard, want) {
		t.Errorf("the agent received %q, want %q", heard, want)
	}
}

// askDirectly sends one request from this process, without a check of the name.
func askDirectly(ctx context.Context, server *Server, name string) (Outcome, error) {
	path := func(i int) string { return descriptorPath("self", int(server.Handles()[i].Fd())) }
	return exchange(ctx, path(0), path(1), name)
}

func openServer(t *testing.T, answer func(context.Context, string) Outcome) *Server {
	t.Helper()
	server, err := Open(answer)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	return server
}

// Threat L14.
func FuzzRequestIsANameOrNothing(f *testing.F) {
	for _, text := range []string{"", "reload", "a b", "reload\n", "re\x00load", "../x", strings.Repeat("a", 64), strings.Repeat("a", 65), strings.Repeat("a", 10_000), "ä", "-rf"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		server := openServer(t, func(_ context.Context, name string) Outcome {
			if CheckName(name) != nil {
				t.Errorf("%q: the agent received %q", text, name)
			}
			return Outcome{ExitCode: 3}
		})
		first, _, _ := strings.Cut(text[:min(len(text), 10_000)], "\n")
		outcome, err := askDirectly(t.Context(), server, text[:min(len(text), 10_000)])
		if valid := CheckName(strings.TrimSuffix(first, "\r")) == nil; err != nil || valid != (outcome.ExitCode == 3) {
			t.Errorf("%q: answered %+v, %v", text, outcome, err)
		}
	})
}

func TestRunThatAsksWithoutEndIsSlowedDown(t *testing.T) {
	server := openServer(t, func(context.Context, string) Outcome { return Outcome{} })
	for range maxFastRequests {
		_, _ = askDirectly(t.Context(), server, "x")
	}
	begin := time.Now()
	if _, err := askDirectly(t.Context(), server, "x"); err != nil || time.Since(begin) < requestPause/2 {
		t.Errorf("got %v after %v, want an answer after about %v", err, time.Since(begin), requestPause)
	}
}

func TestCloseCancelsTheOpenRequest(t *testing.T) {
	begun := make(chan struct{})
	server := openServer(t, func(ctx context.Context, _ string) Outcome {
		close(begun)
		<-ctx.Done()
		return NotCompleted("over")
	})
	go func() {
		<-begun
		server.Close()
	}()
	if got, err := askDirectly(t.Context(), server, "x"); err == nil && got.Problem != "over" {
		t.Errorf("got %+v", got)
	}
}

// A killed requester must not block the next request of the same run, and its answer must not reach that request.
func TestAbandonedRequestDoesNotBlockTheNext(t *testing.T) {
	begun := make(chan struct{})
	server := openServer(t, func(ctx context.Context, name string) Outcome {
		if name != "long" {
			return Outcome{ExitCode: 3}
		}
		close(begun)
		<-ctx.Done()
		return Outcome{}
	})
	first := exec.Command("/proc/self/exe")
	first.Env = []string{askVariable + "=long"}
	first.ExtraFiles = append(make([]*os.File, Descriptor-3), server.Handles()...)
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	<-begun
	if err := first.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = first.Wait()
	if got, err := askDirectly(t.Context(), server, "x"); err != nil || got.ExitCode != 3 {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestConcurrentRequestersGetTheirOwnAnswers(t *testing.T) {
	server := openServer(t, func(ctx context.Context, name string) Outcome {
		if code, _ := strconv.Atoi(name); retry.Sleep(ctx, time.Millisecond) {
			return Outcome{ExitCode: code}
		}
		return NotCompleted("canceled")
	})
	var all sync.WaitGroup
	for code := range 20 {
		all.Go(func() {
			if got, err := askDirectly(t.Context(), server, strconv.Itoa(code)); err != nil || got.ExitCode != code {
				t.Errorf("request %d: got %+v, %v", code, got, err)
			}
		})
	}
	all.Wait()
}

func TestActionInheritsOnlyTheAgentsUser(t *testing.T) {
	t.Setenv("SECRET", "x")
	leaked, err := unix.Open("/dev/null", unix.O_RDONLY, 0) // without O_CLOEXEC
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(leaked)
	home := "/"
	if account, err := user.Current(); err == nil {
		home = account.HomeDir
	}
	for line, want := range map[string]string{
		"env | grep -v -e PWD -e ^_= -e SHLVL | sort": "HOME=" + home + "\nLANG=C.UTF-8\n" + pathVariable + "\n",
		"id -u":                    fmt.Sprintln(os.Geteuid()),
		"cat; pwd; echo $# >&2":    "/\n0\n",
		"ls /proc/self/fd | wc -l": "4\n", // 0 to 2, and the folder that ls reads
		"yes | head -c 100000":     strings.Repeat("y\n", maxOutput/2),
	} {
		report := Action{Line: line}.runAsChild(t.Context())
		outcome, output := report.Outcome, report.Output
		if outcome != (Outcome{}) || string(output) != want {
			t.Errorf("%s: %+v, %.100q, want %.100q", line, outcome, output, want)
		}
	}
	if outcome := (Action{Line: "exit 3"}).runAsChild(t.Context()).Outcome; outcome != (Outcome{ExitCode: 3}) {
		t.Errorf("got %+v, want 3", outcome)
	}
	outcome := Action{Line: "kill -9 $$"}.runAsChild(t.Context()).Outcome
	if !strings.Contains(outcome.Problem, "killed") {
		t.Errorf("got %+v, want the signal", outcome)
	}
}

func TestActionEndsAtItsLimitAndWithItsAgent(t *testing.T) {
	dir := t.TempDir()
	pidFile := filepath.Join(dir, "pid")
	const (
		line  = "echo $$ > %[1]s.new; mv %[1]s.new %[1]s; exec sleep 1000"
		child = "sleep 1000 & echo $! > %[1]s.new; mv %[1]s.new %[1]s; wait"
	)
	pid := func() (pid int) {
		t.Helper()
		waitUntil(t, func() bool {
			text, err := os.ReadFile(pidFile)
			_, scanErr := fmt.Sscan(string(text), &pid)
			return err == nil && scanErr == nil
		})
		if err := os.Remove(pidFile); err != nil {
			t.Fatal(err)
		}
		return pid
	}
	gone := func(pid int) func() bool {
		return func() bool {
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			return err != nil || strings.Contains(string(status), "State:\tZ")
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	over := make(chan struct{})
	go func() {
		defer close(over)
		pid := pid()
		cancel()
		waitUntil(t, gone(pid))
	}()
	outcome := Action{Line: fmt.Sprintf(child, pidFile)}.runAsChild(ctx).Outcome
	if !strings.Contains(outcome.Problem, "the agent is stopping") {
		t.Errorf("got %+v", outcome)
	}
	<-over

	agent := exec.Command("/proc/self/exe")
	agent.Env = []string{runVariable + "=" + fmt.Sprintf(line, pidFile)}
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	running := pid()
	if err := agent.Process.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	_ = agent.Wait()
	waitUntil(t, gone(running))
}

func waitUntil(t *testing.T, holds func() bool) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for !holds() {
		if time.Now().After(deadline) {
			t.Error("it does not come about")
			return
		}
		time.Sleep(2 * time.Millisecond)
	}
}

func TestActionCanCleanUpBeforeItIsKilled(t *testing.T) {
	lock := filepath.Join(t.TempDir(), "lock")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	go func() {
		defer cancel()
		for ctx.Err() == nil && unix.Access(lock, unix.F_OK) != nil {
			time.Sleep(time.Millisecond)
		}
	}()
	line := fmt.Sprintf("trap 'rmdir %[1]s; exit 0' TERM; mkdir %[1]s; while :; do sleep 0.05; done", lock)
	outcome := Action{Line: line}.runAsChild(ctx).Outcome
	if _, err := os.Stat(lock); err == nil || !strings.HasPrefix(outcome.Problem, "killed") {
		t.Errorf("lock exists: %t, outcome %+v; want no lock, and an action that was killed", err == nil, outcome)
	}
}

func TestServiceOfAnActionCanKeepWriting(t *testing.T) {
	if testing.Short() {
		t.Skip("waits a second for the end of the output")
	}
	dir := t.TempDir()
	line := "cd " + dir + "; (for i in $(seq 3000); do test -e go && break; sleep 0.01; done; " +
		"head -c 1000000 /dev/zero && touch alive) & echo started"
	report := Action{Line: line}.runAsChild(t.Context())
	outcome, output := report.Outcome, report.Output
	if outcome != (Outcome{}) || string(output) != "started\n" {
		t.Fatalf("got %+v and %q, want success and the first line", outcome, output)
	}
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, func() bool { _, err := os.Stat(filepath.Join(dir, "alive")); return err == nil })
}
