package handler

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"
	"unsafe"
)

// stampProgram is the name under which the test binary prints its start time.
const stampProgram = "secgossip-test-stamp"

func runStampProgram() {
	fmt.Print(int64(monotonicTime()))
	os.Exit(0)
}

// monotonicTime reads the monotonic clock, which all processes of the host share.
func monotonicTime() time.Duration {
	const clock = 1 // CLOCK_MONOTONIC
	var now syscall.Timespec
	// Cannot fail for this clock.
	_, _, _ = syscall.Syscall(syscall.SYS_CLOCK_GETTIME, clock, uintptr(unsafe.Pointer(&now)), 0)
	return time.Duration(now.Nano())
}

// BenchmarkRun compares a confined run, including its synced record, with a plain exec of the same program. It
// alternates between them, so that both see the same load. It reports the median times from dispatch to the
// program's start ("first") and to the end of cleanup ("over").
func BenchmarkRun(b *testing.B) {
	program := filepath.Join(folder(b), stampProgram)
	write(b, program, read(b, "/proc/self/exe"), 0o755)
	results := make(chan Result, 1)
	r := newDisk(b).launch(b, Config{
		Specs: []Spec{everyEvent(program)}, Private: []string{folder(b)},
		OnResult: func(r Result) { results <- r },
	})
	var bareFirst, bareOver, first, over []time.Duration
	began := func(output string, since time.Duration) time.Duration {
		at, err := strconv.ParseInt(output, 10, 64)
		if err != nil {
			b.Fatalf("the program wrote %q", output)
		}
		return time.Duration(at) - since
	}
	for b.Loop() {
		start := monotonicTime()
		out, err := exec.Command(program).Output()
		if err != nil {
			b.Fatal(err)
		}
		bareOver = append(bareOver, monotonicTime()-start)
		bareFirst = append(bareFirst, began(string(out), start))

		start = monotonicTime()
		deliver(r, Event{Kind: KindUser, Name: "x", EventID: strconv.Itoa(len(first))})
		result := receive(b, results)
		if !result.Done() {
			b.Fatal(result.ExitCode, result.Err, result.Stderr)
		}
		over = append(over, monotonicTime()-start)
		first = append(first, began(result.Stdout.String(), start))
	}
	median := func(list []time.Duration) float64 {
		slices.Sort(list)
		return list[len(list)/2].Seconds() * 1000
	}
	b.ReportMetric(median(bareFirst), "bare-first-ms")
	b.ReportMetric(median(first), "first-ms")
	b.ReportMetric(median(first)-median(bareFirst), "more-first-ms")
	b.ReportMetric(median(bareOver), "bare-over-ms")
	b.ReportMetric(median(over), "over-ms")
	b.ReportMetric(median(over)-median(bareOver), "more-over-ms")
}
