package agent

import (
	"context"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

const (
	// loadInterval is the time between two measurements of a process's load.
	loadInterval = 2 * time.Second

	// maxIdleLoad is the processor time in one loadInterval up to which a process counts as idle.
	maxIdleLoad = loadInterval / 10
)

// adaptProcessors limits this process to one processor unless it is busy, until ctx ends. The variable GOMAXPROCS turns
// this limit off. usedTime returns the processor time of the process.
//
// With more processors, Go wakes a second thread for each timer and packet, which costs a sixth of the idle processor
// time. Each processor also allocates from its own pages, so the state of the startup would fragment the heap.
func adaptProcessors(ctx context.Context, usedTime func() time.Duration) {
	if os.Getenv("GOMAXPROCS") != "" {
		return
	}
	defer runtime.SetDefaultGOMAXPROCS()
	runtime.GOMAXPROCS(1)
	for before := usedTime(); retry.Sleep(ctx, loadInterval); {
		now := usedTime()
		if now-before > maxIdleLoad {
			runtime.SetDefaultGOMAXPROCS()
		} else {
			runtime.GOMAXPROCS(1)
		}
		before = now
	}
}

// readProcessorTime returns the processor time that all threads of this process have used.
func readProcessorTime() time.Duration {
	var used unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &used) // fails only for an invalid clock
	return time.Duration(used.Nano())
}
