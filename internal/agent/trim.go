package agent

import (
	"context"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

const (
	// trimAfter is the time from startup until a process first returns memory. By then it has read its files,
	// tested the handlers and joined the cluster.
	trimAfter = 10 * time.Second

	// trimEvery is how often a process returns memory afterwards.
	trimEvery = 20 * time.Second

	// minAllocationForGC is the number of bytes that must be allocated between two forced garbage
	// collections. An idle runner needs minutes to allocate this much.
	minAllocationForGC = 256 << 10

	// Between two collections, a heap above largeHeap may grow by tightGrowth percent instead of 100. That also applies
	// to a starting process, which may be restoring long queues.
	largeHeap   = 32 << 20
	tightGrowth = 50
)

// startTrimming reduces the memory that this process holds while it is idle, until stop is called.
func startTrimming() (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	go trimMemory(ctx)
	return stop
}

// trimMemory returns unused memory to the kernel after trimAfter, and then every trimEvery until ctx ends.
func trimMemory(ctx context.Context) {
	usualGrowth := debug.SetGCPercent(tightGrowth)
	defer debug.SetGCPercent(usualGrowth)
	var collected uint64
	for wait := trimAfter; retry.Sleep(ctx, wait); wait = trimEvery {
		var stats runtime.MemStats // runtime/metrics would keep its own tables in memory
		runtime.ReadMemStats(&stats)
		if stats.TotalAlloc-collected > minAllocationForGC {
			collected = stats.TotalAlloc
			debug.FreeOSMemory()
		}
		if stats.HeapAlloc > largeHeap {
			debug.SetGCPercent(tightGrowth)
		} else {
			debug.SetGCPercent(usualGrowth)
		}
	}
}
