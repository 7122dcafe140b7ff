package runner

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// In a container, the agent is usually process 1 and therefore the parent of all orphans. An orphan that has
// exited stays a zombie until its parent waits for it. Without reaping, zombies would eventually use up all
// process ids.

// orphansPause is how often process 1 searches for zombies. It exceeds the 10 s after which package sandbox
// reaps a killed shim itself.
const orphansPause = 30 * time.Second

// reapOrphans reaps the zombie children of this process until ctx ends. It only reaps a zombie that two
// consecutive scans have found, so that it does not take the exit status of a process that the agent started.
func reapOrphans(ctx context.Context, pause time.Duration) {
	var before map[endedChild]bool
	for retry.Sleep(ctx, pause) {
		ended := endedChildren()
		for child := range ended {
			if before[child] {
				// An error means that the child is already reaped.
				_, _ = syscall.Wait4(child.pid, nil, syscall.WNOHANG, nil)
			}
		}
		before = ended
	}
}

// endedChild identifies a zombie child. The start time distinguishes it from a later process with the same pid.
type endedChild struct {
	pid       int
	startTime string
}

// endedChildren returns the zombie children of this process.
func endedChildren() map[endedChild]bool {
	children := make(map[endedChild]bool)
	processes, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return nil
	}
	self := strconv.Itoa(os.Getpid())
	for _, path := range processes {
		text, err := os.ReadFile(path)
		if err != nil {
			continue // the process is gone
		}
		// The command name in parentheses may contain any character, see proc(5). The fields after it are the
		// state, the parent pid and, in 20th place, the start time.
		_, rest, _ := bytes.CutLast(text, []byte(")"))
		fields := bytes.Fields(rest)
		if len(fields) < 20 || string(fields[0]) != "Z" || string(fields[1]) != self {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path))); err == nil {
			children[endedChild{pid, string(fields[19])}] = true
		}
	}
	return children
}
