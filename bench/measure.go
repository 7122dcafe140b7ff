package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// figure is one measured value of one system.
type figure struct {
	what  string
	unit  string
	value float64
}

type measurement struct {
	what    string
	measure func(context.Context, system) ([]figure, error)
}

// errBusy is returned if an agent refuses an event because of overload.
var errBusy = errors.New("busy")

func listenAll(ctx context.Context, s system) (streams []<-chan string, err error) {
	for agent := range s.size() {
		events, err := s.listen(ctx, agent)
		if err != nil {
			return nil, fmt.Errorf("listening at agent %d: %w", agent, err)
		}
		streams = append(streams, events)
	}
	return streams, nil
}

// padded pads payload to at least size bytes.
func padded(payload string, size int) string {
	return payload + strings.Repeat("x", max(0, size-len(payload)))
}

func wait(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func percentile[T cmp.Ordered](all []T, p int) T {
	sorted := slices.Sorted(slices.Values(all))
	return sorted[(len(sorted)-1)*p/100]
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// usage returns the total CPU time and Pss of all agents and their child processes. Pss divides
// each shared page, such as program code, among the processes that map it.
func usage(s system) (busy time.Duration, share float64, err error) {
	for agent := range s.size() {
		for _, pid := range processTree(s.pid(agent)) {
			b, err := processorTime(pid)
			if err != nil {
				return 0, 0, err
			}
			p, err := shareOf(pid)
			if err != nil {
				return 0, 0, err
			}
			busy += b
			share += p
		}
	}
	return busy, share, nil
}

// shareOf returns the Pss of a process in bytes. It needs root for a non-dumpable process, such as
// secgossip's network process.
func shareOf(pid int) (float64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	if err != nil {
		return 0, fmt.Errorf("%w; run this as root", err)
	}
	for line := range strings.Lines(string(text)) {
		if number, ok := strings.CutPrefix(line, "Pss:"); ok {
			kib, err := strconv.ParseFloat(strings.Fields(number)[0], 64)
			return kib * 1024, err
		}
	}
	return 0, fmt.Errorf("the kernel does not tell the share of process %d", pid)
}

// ticks is the number of clock ticks per second (USER_HZ). It is 100 on all architectures that Go supports.
const ticks = 100

// processorTime returns the user and system time of a process.
func processorTime(pid int) (time.Duration, error) { return sumTicks(pid, 11) }

// endedChildren returns the CPU time of all exited descendants of a process.
func endedChildren(pid int) (time.Duration, error) { return sumTicks(pid, 13) }

// sumTicks adds the user time at this index of statOf and the system time that follows it; see proc_pid_stat(5).
func sumTicks(pid, index int) (busy time.Duration, err error) {
	fields, err := statOf(pid)
	if err != nil {
		return 0, err
	}
	for _, field := range fields[index : index+2] {
		number, err := strconv.ParseFloat(field, 64)
		if err != nil {
			return 0, err
		}
		busy += time.Duration(number / ticks * float64(time.Second))
	}
	return busy, nil
}

// statOf returns the fields after the program name in /proc/PID/stat.
func statOf(pid int) ([]string, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return nil, err
	}
	_, rest, _ := strings.CutLast(string(text), ")")
	return strings.Fields(rest), nil
}

// processTree returns pid and the IDs of all its descendants.
func processTree(pid int) []int {
	all := []int{pid}
	folders, _ := filepath.Glob("/proc/[0-9]*")
	for _, folder := range folders {
		child, _ := strconv.Atoi(filepath.Base(folder))
		if fields, err := statOf(child); err == nil && fields[1] == strconv.Itoa(pid) {
			all = append(all, processTree(child)...)
		}
	}
	return all
}

func (f figure) text() string {
	if f.unit == "" {
		return "-"
	}
	return fmt.Sprintf("%.4g %s", f.value, f.unit)
}
