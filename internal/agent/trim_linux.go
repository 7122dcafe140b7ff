package agent

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// trimAfter is how long after its start a process returns memory: by then it has read its
	// files, tested the handlers and joined, which takes most of its code only once.
	trimAfter = 10 * time.Second

	// trimEvery is how often it does so again: a stream to another member takes much of the code,
	// twice a minute, and after many events, a rotation or a renewal a process has what it will not
	// need for hours.
	trimEvery = 20 * time.Second

	// minAllocationForGC is how many bytes must have been allocated since the last garbage collection for
	// another one. An idle runner allocates less in hours.
	minAllocationForGC = 2 << 20
)

// pageRange is a part of the address space.
type pageRange struct{ from, to uintptr }

// ownPages returns the parts of memory that hold code and constants exactly as in the
// file of the program.
func ownPages() ([]pageRange, error) {
	file, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		return nil, err
	}
	return parsePages(text, file)
}

// parsePages reads from /proc/PID/smaps which parts are read-only and the same as in the
// file. A position-independent program also has read-only parts that were relocated at
// its start. Those are not in the file, and dropping them would lose them.
func parsePages(text []byte, file string) (list []pageRange, err error) {
	var p pageRange // the part that the lines describe, if it qualifies
	lines := bufio.NewScanner(bytes.NewReader(text))
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		switch {
		case len(fields) > 1 && !strings.HasSuffix(fields[0], ":"):
			p = pageRange{}
			if len(fields) != 6 || fields[5] != file || fields[1] != "r--p" && fields[1] != "r-xp" {
				continue
			}
			if _, err := fmt.Sscanf(fields[0], "%x-%x", &p.from, &p.to); err != nil || p.from >= p.to {
				return nil, fmt.Errorf("a part of memory %q", fields[0])
			}
		case len(fields) == 3 && fields[0] == "Anonymous:" && fields[1] == "0" && p.to > 0:
			list = append(list, p)
			p = pageRange{}
		}
	}
	return list, lines.Err()
}

// startTrimming returns memory after trimAfter, and then every trimEvery until stop is called.
func startTrimming() (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		own := sync.OnceValues(ownPages)
		var collected uint64
		for wait := trimAfter; ; wait = trimEvery {
			select {
			case <-time.After(wait):
			case <-ctx.Done():
				return
			}
			if all := allocatedBytes(); all-collected > minAllocationForGC {
				collected = all
				debug.FreeOSMemory()
			}
			program, _ := own()    // without its pages only the heap gets smaller
			_ = dropPages(program) // a failure costs only memory
		}
	}()
	return stop
}

// allocatedBytes is how many bytes this process has allocated since its start.
func allocatedBytes() uint64 {
	now := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(now)
	return now[0].Value.Uint64()
}

// dropPages gives up pages of the program, which the kernel reads from the file again when they are
// needed. By itself it drops them only when the host is short of memory.
func dropPages(own []pageRange) error {
	var problems []error
	for _, p := range own {
		if _, _, errno := unix.Syscall(unix.SYS_MADVISE, p.from, p.to-p.from, unix.MADV_DONTNEED); errno != 0 {
			problems = append(problems, errno)
		}
	}
	return errors.Join(problems...)
}
