package action

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/parse/cmdline"
)

// listProcessesWith returns the processes that have text in their arguments.
func listProcessesWith(text string) (pids []int) {
	paths, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, path := range paths {
		if arguments, _ := os.ReadFile(path); strings.Contains(string(arguments), text) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			pids = append(pids, pid)
		}
	}
	return pids
}

// startAgentWith starts an agent that runs a command several times at once. It returns when the first run has begun.
// The agent and its jobs have folder in their arguments.
func startAgentWith(t *testing.T, folder, line string, runCount int) *exec.Cmd {
	t.Helper()
	agent := exec.CommandContext(t.Context(), "/proc/self/exe", folder)
	agent.Env = []string{
		fmt.Sprintf("%s=cd %s; : >started; %s", runVariable, folder, line),
		fmt.Sprint(runCountVariable, "=", runCount),
	}
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, pid := range listProcessesWith(folder) {
			t.Errorf("process %d remains, want no process of the killed agent", pid)
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
	waitUntil(t, func() bool { return unix.Access(filepath.Join(folder, "started"), unix.F_OK) == nil })
	return agent
}

// Threat L14. A child that remains before its execve(2) would also keep the lock of the agent's home.
func TestAgentThatIsKilledDuringAStartLeavesNoProcess(t *testing.T) {
	for round := 0; round < 20 && !t.Failed(); round++ {
		folder := t.TempDir()
		agent := startAgentWith(t, folder, "exec tail -f "+folder+"/started", 32)
		_ = agent.Process.Kill()
		_ = agent.Wait()
		waitUntil(t, func() bool { return len(listProcessesWith(folder)) == 0 })
	}
}

// Threat L14. After SIGPIPE, a shell would continue with its next command although the previous command is half done.
func TestJobKeepsItsOutputUntilTheGuardKillsIt(t *testing.T) {
	folder := t.TempDir()
	const line = "until [ -e killed ]; do sleep 0.01; done; (echo text); echo $? >code; sleep 100; exit"
	agent := startAgentWith(t, folder, line, 1)
	guard := 0
	for _, pid := range listProcessesWith(guardScript) {
		if parentOf(pid) == agent.Process.Pid {
			guard = pid
		}
	}
	if guard == 0 {
		t.Fatal("the agent has no guard, want one")
	}
	_ = syscall.Kill(guard, syscall.SIGSTOP) // as on a busy host
	_ = agent.Process.Kill()
	_ = agent.Wait()
	if err := os.WriteFile(filepath.Join(folder, "killed"), nil, 0o600); err != nil {
		t.Error(err)
	}
	var code []byte
	waitUntil(t, func() bool {
		code, _ = os.ReadFile(filepath.Join(folder, "code"))
		return len(code) > 0
	})
	if string(code) != "0\n" {
		t.Errorf("echo exited with %q, want 0", code)
	}
	_ = syscall.Kill(guard, syscall.SIGCONT)
	waitUntil(t, func() bool { return len(listProcessesWith(folder)) == 0 })
}

// Threat L14. The gate gets no line if the agent is killed before the guard has the process id.
func TestCommandStartsOnlyAfterItsGateOpens(t *testing.T) {
	for input, want := range map[string]string{"": "", "\n": "started\n"} {
		cmd := newShellCommand(t.Context(), "/bin/sh")
		cmd.Env = append(cmd.Env, cmdline.FormatVariable("", "echo started"))
		cmd.Stdin = strings.NewReader(input)
		if got, err := cmd.CombinedOutput(); string(got) != want {
			t.Errorf("input %q: got %q and %v, want %q", input, got, err, want)
		}
	}
}
