package sandbox

import (
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/test/missing"
)

// The handler's user may have processes in other containers and other runs. They must not count against the
// limit of a run.
func TestProcessesElsewhereDoNotCount(t *testing.T) {
	needRoot(t)
	dir := writableFolder(t)
	// Two runs are close to their limit at the same time.
	program := script(t, "for i in $(seq 12); do sleep 100000 & done; touch "+dir+"/$NAME; until [ -e "+dir+"/a ] && [ -e "+dir+"/b ]; do sleep 0.01; done; echo enough")
	c := newConfinement(t, Config{Program: program, WritablePaths: []string{dir}, Processes: 20})
	if !c.countsOwnProcesses() {
		missing.Skipf(t, "needs a user namespace and Linux 5.14")
	}
	who := handlerAccount(t)
	crowd := exec.Command("/bin/sh", "-c", "for i in $(seq 60); do sleep 100000 & done; echo there; wait")
	crowd.SysProcAttr = &syscall.SysProcAttr{
		Setpgid: true, Pdeathsig: syscall.SIGKILL, Credential: &syscall.Credential{Uid: uint32(who.uid), Gid: uint32(who.gid)},
	}
	said, err := crowd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := crowd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Kill(-crowd.Process.Pid, unix.SIGKILL); _ = crowd.Wait() }()
	var there string
	if _, err := fmt.Fscan(said, &there); err != nil {
		t.Fatal(err)
	}
	results := make(chan Result, 2)
	for _, name := range []string{"a", "b"} {
		go func() { results <- c.Run(t.Context(), newTestRun(name, "")) }()
	}
	for range 2 {
		if r := receive(t, results); !r.HasSucceeded() || !strings.Contains(r.Stdout.String(), "enough") {
			t.Errorf("exit %d, %v, %s", r.ExitCode, r.Err, r.Stderr)
		}
	}
}

// The kernel counts the processor time of all threads together, and kills the process at the limit.
func TestThreadsOnAllProcessorsMayWorkUntilTheTimeLimit(t *testing.T) {
	r := runOnce(t, Config{Program: script(t, "ulimit -t"), Timeout: 10 * time.Second}, newTestRun("x", ""))
	var got int
	if _, err := fmt.Sscan(r.Stdout.String(), &got); err != nil {
		t.Fatalf("got %q, %v, %s", r.Stdout, r.Err, r.Stderr)
	}
	if least := 10 * runtime.NumCPU(); got <= least || got > 2*least {
		t.Errorf("got %d s of processor time, want a little more than %d s", got, least)
	}
}
