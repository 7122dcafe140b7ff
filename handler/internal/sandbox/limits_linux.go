package sandbox

import (
	"fmt"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// HostMemory returns the memory of this host in bytes, 0 if it is not known.
func HostMemory() uint64 {
	var now unix.Sysinfo_t
	if unix.Sysinfo(&now) != nil {
		return 0
	}
	return uint64(now.Totalram) * uint64(now.Unit)
}

// OpenFilesAllowed returns how many files this process may have a program open at most.
func OpenFilesAllowed() uint64 {
	var now unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &now) != nil {
		return unix.RLIM_INFINITY
	}
	return now.Max
}

// processorSeconds is the most processor time that a run can use within its time limit. The
// kernel adds up the threads of a process, which may keep every processor busy. Two seconds more
// are for a fraction in the time limit, and for the start of the shim, which counts too.
func processorSeconds(timeout time.Duration) uint64 {
	processors := runtime.NumCPU()
	var now unix.CPUSet
	if unix.SchedGetaffinity(0, &now) == nil {
		processors = max(processors, now.Count()) // a virtual machine can get more while the agent runs
	}
	return (uint64(timeout/time.Second) + 2) * uint64(processors)
}

// setEarlyLimits sets the limits that the shim itself can live with. cpuSeconds is
// processorSeconds. A process that outlives its run, because it left the process group, ends at
// this limit; no other process can reach it.
func setEarlyLimits(cpuSeconds, fileSize uint64) error {
	for _, limit := range []struct {
		name     string
		resource int
		most     uint64
	}{
		{"core", unix.RLIMIT_CORE, 0},
		{"file size", unix.RLIMIT_FSIZE, fileSize},
		{"cpu", unix.RLIMIT_CPU, cpuSeconds},
	} {
		if err := lowerLimit(limit.resource, limit.most); err != nil {
			return fmt.Errorf("limit on %s: %w", limit.name, err)
		}
	}
	return nil
}

// setLastLimits sets the limits that could kill the shim: the Go runtime maps memory and
// starts threads when it likes, and descriptors that were open before the agent started
// count until the program is executed. Nothing but that may follow.
//
// Addresses have no limit (RLIMIT_AS): Node.js reserves 11 GiB and .NET 256 GiB that they never use.
//
// The process limit is set only where the kernel counts this run's processes alone: see
// countsOwn.
func setLastLimits(job *job) error {
	if err := lowerLimit(unix.RLIMIT_NOFILE, job.Permissions.OpenFiles); err != nil {
		return fmt.Errorf("limit on open files: %w", err)
	}
	if job.CountOwn {
		own, err := os.ReadDir("/proc/self/task") // The threads of process 1 count too.
		if err != nil {
			return fmt.Errorf("counting processes: %w", err)
		}
		if err := lowerLimit(unix.RLIMIT_NPROC, uint64(len(own))+job.Permissions.Processes); err != nil {
			return fmt.Errorf("limit on processes: %w", err)
		}
	}
	if RaceDetector {
		return nil
	}
	growHeap()
	if err := lowerLimit(unix.RLIMIT_DATA, job.Permissions.Memory); err != nil {
		return fmt.Errorf("limit on memory: %w", err)
	}
	return nil
}

// growHeap maps the memory that process 1 still needs to start the program and to report its end:
// under the limit it could get no more. The Go runtime maps its heap in steps of 4 MiB. So 5 MiB fit into
// none that is there, and leave 3 of the new ones. They are never touched, and take no memory.
func growHeap() { runtime.KeepAlive(make([]byte, 5<<20)) }

// lowerLimit sets the soft and the hard limit, unless a stricter one is already in force.
func lowerLimit(resource int, most uint64) error {
	var now unix.Rlimit
	if err := unix.Getrlimit(resource, &now); err != nil {
		return err
	}
	most = min(most, now.Max)
	return unix.Setrlimit(resource, &unix.Rlimit{Cur: most, Max: most})
}
