package runner

import (
	"context"
	"os"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/host/procfs"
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
	for _, p := range procfs.ListProcesses() {
		if p.State == 'Z' && p.Parent == os.Getpid() {
			children[endedChild{p.PID, p.StartTime}] = true
		}
	}
	return children
}
