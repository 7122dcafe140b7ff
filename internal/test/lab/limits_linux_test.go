package lab

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/secgossip/secgossip/internal/test/firstkeeper"
	"github.com/secgossip/secgossip/internal/test/missing"
)

// inShell returns a prefix that runs a line of sh(1) and then executes the program.
func inShell(line string) []string { return []string{"sh", "-c", line + ` && exec "$@"`, "sh"} }

// newAgent creates a cluster with one node and does not start its agent.
func newAgent(t *testing.T) (*Lab, *Node) {
	l, n := secgossip.ForTest(t, "test"), &Node{Name: "web-1"}
	l.Passphrase = firstkeeper.Create(t, "lab", l.PathOf(n.Name))
	return l, n
}

// Threat L03: if an agent cannot lock its secrets in memory, it does not start and names the limit to raise.
func TestAgentWithALowMemlockLimitNamesTheSetting(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	l, n := newAgent(t)
	prefix := inShell("ulimit -l 16")
	if os.Geteuid() == 0 { // the limit does not apply to root, so switch users
		const nobody = "65534"
		if _, err := exec.LookPath("setpriv"); err != nil {
			missing.Skipf(t, "to become somebody else root needs setpriv, which is not installed")
		}
		// The other user must be able to run the program and must own the home.
		program, err := os.ReadFile(l.Bin)
		if err == nil {
			l.Bin = l.PathOf("secgossip")
			err = errors.Join(os.WriteFile(l.Bin, program, 0o755), os.Chmod(l.Bin, 0o755))
		}
		if err != nil {
			t.Fatal(err)
		}
		if said, err := exec.CommandContext(t.Context(), "chown", "-R", nobody, l.PathOf(n.Name)).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, said)
		}
		prefix = slices.Concat([]string{"setpriv", "--reuid=" + nobody, "--clear-groups"}, prefix)
	}
	_, err := l.Run(t.Context(), Command{Prefix: prefix, Args: []string{"--home", l.PathOf(n.Name), "agent"}})
	refused, ok := errors.AsType[*CommandError](err)
	if !ok || refused.Code != 2 || !strings.Contains(refused.Stderr, "16 KiB are allowed and ") || !strings.Contains(refused.Stderr, " KiB needed") || !strings.Contains(refused.Stderr, "LimitMEMLOCK=") {
		t.Errorf("got %v, want exit code 2 and what to set", err)
	}
}

// leastMemory is the memory that an agent with one handler needs according to install.md, in bytes.
const leastMemory = 64 << 20

// The kernel kills an agent that exceeds the limit. The program is copied inside the cgroup, so that its
// pages count too, as in a new container.
func TestAgentWithAHandlerFitsIntoASmallContainer(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	l, n := newAgent(t)
	group := newMemoryGroup(t, leastMemory)
	program := l.PathOf("secgossip")
	n.Prefix = inShell("echo $$ > " + group + "/cgroup.procs && cp " + l.Bin + " " + program)
	n.Bin = program
	n.Flags = []string{"--event-handler", "user:go=id"}
	must(t, l.Start(t.Context(), n))
	n.Prefix = nil // client commands run outside the cgroup
	if _, err := l.Ask(t.Context(), n.Name, n, "event", "--wait=done", "--coalesce=false", "go"); err != nil {
		t.Error(err)
	}
	must(t, n.Stop())
}

// newMemoryGroup creates a cgroup with a memory limit. It supports cgroup v1 and v2.
func newMemoryGroup(t *testing.T, limit int) string {
	t.Helper()
	own, err := os.ReadFile("/proc/self/cgroup")
	must(t, err)
	parent, file := "/sys/fs/cgroup", "memory.max"
	for line := range strings.Lines(string(own)) {
		if _, path, ok := strings.Cut(strings.TrimSpace(line), ":memory:"); ok {
			parent, file = "/sys/fs/cgroup/memory"+path, "memory.limit_in_bytes"
		}
	}
	group, err := os.MkdirTemp(parent, "secgossip-test-")
	if err != nil {
		missing.SkipPrivilegedf(t, "no cgroups can be made here: %v", err)
	}
	t.Cleanup(func() {
		err := Await(context.Background(), func(context.Context) error { return os.Remove(group) }) // the kernel may still be releasing the processes
		if err != nil {
			t.Error(err)
		}
	})
	if err := os.WriteFile(group+"/"+file, []byte(strconv.Itoa(limit)), 0o600); err != nil {
		missing.SkipPrivilegedf(t, "memory has no limits here: %v", err)
	}
	return group
}

// coreDumpedText appears in the exit status of a process that has dumped core.
const coreDumpedText = "core dumped"

// Threat L03: an agent that crashes writes no core dump, regardless of its core size limit.
func TestAgentThatCrashesLeavesNoCore(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long: make full runs it")
	}
	// memguard has set the hard limit of this process to 0. Even root lacks the capability on some complete machines.
	if exec.CommandContext(t.Context(), "sh", "-c", "ulimit -c unlimited").Run() != nil {
		t.Skip("needs the capability CAP_SYS_RESOURCE")
	}
	l, n := newAgent(t)
	// The Go runtime re-raises the signal only with GOTRACEBACK=crash.
	n.Prefix = inShell("cd " + t.TempDir() + " && ulimit -c unlimited && export GOTRACEBACK=crash")
	control := exec.CommandContext(t.Context(), "sh", append(n.Prefix[1:], "sh", "-c", "kill -ABRT $$")...)
	if err := control.Run(); err == nil || !strings.Contains(err.Error(), coreDumpedText) {
		missing.Skipf(t, "no process leaves a core here: %v", err)
	}
	for _, signal := range []syscall.Signal{syscall.SIGSEGV, syscall.SIGABRT} {
		if err := l.Start(t.Context(), n); err != nil {
			t.Fatal(err)
		}
		if err := syscall.Kill(n.PID(), signal); err != nil {
			t.Fatal(err)
		}
		err := Await(t.Context(), func(context.Context) error {
			if n.IsRunning() {
				return errors.New("it still runs")
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Stop(); err == nil || !strings.Contains(err.Error(), "signal: ") || strings.Contains(err.Error(), coreDumpedText) {
			t.Errorf("%s: got %v, want that a signal ended it and no core", signal, err)
		}
	}
}
