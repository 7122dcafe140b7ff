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

	// idleWork is the processor time that an idle process uses between two measurements of its load.
	idleWork = 100 * time.Millisecond
)

// A workClock advances only while the process uses a processor.
type workClock interface {
	now() time.Duration
	sleep(time.Duration)
}

// adaptProcessors limits this process to one processor unless it is busy, until ctx ends. The variable GOMAXPROCS turns
// this limit off.
//
// With more processors, Go wakes a second thread for each timer and packet, which costs a sixth of the idle processor
// time. Each processor also allocates from its own pages, so the state of the startup would fragment the heap.
func adaptProcessors(ctx context.Context, work workClock) {
	if os.Getenv("GOMAXPROCS") != "" {
		return
	}
	defer runtime.SetDefaultGOMAXPROCS()
	runtime.GOMAXPROCS(1)
	for before := work.now(); retry.Sleep(ctx, loadInterval); before = work.now() {
		if work.now()-before > maxIdleLoad {
			runtime.SetDefaultGOMAXPROCS()
			continue
		}
		runtime.GOMAXPROCS(1)
		work.sleep(idleWork) // a timer would wake the idle process, and cost a third of the runner's processor time
	}
}

// processClock is the kernel's workClock for all threads of this process.
type processClock struct{}

func (processClock) now() time.Duration {
	var used unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &used) // fails only for an invalid clock
	return time.Duration(used.Nano())
}

func (processClock) sleep(d time.Duration) {
	// After an error or a signal, the next measurement only comes earlier.
	_ = unix.ClockNanosleep(unix.CLOCK_PROCESS_CPUTIME_ID, 0, new(unix.NsecToTimespec(int64(d))), nil)
}
