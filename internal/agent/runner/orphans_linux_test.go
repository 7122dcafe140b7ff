package runner

import (
	"context"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// The test becomes a subreaper, so that it inherits orphans as process 1 does.
func TestOrphansThatHaveEndedAreReaped(t *testing.T) {
	adopt := func(yes uintptr) {
		const setChildSubreaper = 36 // prctl(2)
		if _, _, errno := syscall.Syscall(syscall.SYS_PRCTL, setChildSubreaper, yes, 0); errno != 0 {
			t.Fatal(errno)
		}
	}
	adopt(1)
	defer adopt(0)
	out, err := exec.Command("/bin/sh", "-c", "(exec >&- 2>&-; while kill -0 $$; do :; done) & echo $!").Output() // the background shell exits after its parent
	check(t, err)
	orphan, err := strconv.Atoi(strings.TrimSpace(string(out)))
	check(t, err)
	is := func() bool {
		for child := range endedChildren() {
			if child.pid == orphan {
				return true
			}
		}
		return false
	}
	await := func(what string, holds func() bool) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("still not: ", what)
			}
		}
	}
	await("the orphan has ended", is)
	ctx, cancel := context.WithCancel(t.Context())
	var reaping sync.WaitGroup
	reaping.Go(func() { reapOrphans(ctx, 50*time.Millisecond) })
	own := exec.Command("/bin/sh", "-c", "exit 3")
	if err := own.Run(); own.ProcessState == nil || own.ProcessState.ExitCode() != 3 {
		t.Errorf("a process that is waited for: got %v", err)
	}
	await("the orphan is gone", func() bool { return !is() })
	cancel()
	reaping.Wait()
}
