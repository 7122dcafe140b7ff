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
)

// startTrimming reduces the memory that this process holds while it is idle, until stop is called.
func startTrimming() (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	go trimMemory(ctx)
	return stop
}

// trimMemory returns unused memory to the kernel after trimAfter, and then every trimEvery until ctx ends.
func trimMemory(ctx context.Context) {
	var collected uint64
	for wait := trimAfter; retry.Sleep(ctx, wait); wait = trimEvery {
		if all := allocatedBytes(); all-collected > minAllocationForGC {
			collected = all
			debug.FreeOSMemory()
		}
	}
}

// allocatedBytes returns the total number of heap bytes that this process has allocated.
func allocatedBytes() uint64 {
	var stats runtime.MemStats // runtime/metrics would keep its own tables in memory
	runtime.ReadMemStats(&stats)
	return stats.TotalAlloc
}
