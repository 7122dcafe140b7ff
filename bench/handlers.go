package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"
)

const (
	// handlerEvents is the number of events that are fired one at a time. handlerPause lets the handlers
	// finish after each event.
	handlerEvents = 20
	handlerPause  = 300 * time.Millisecond

	// handlerWait is the timeout for the handlers of one event.
	handlerWait = 10 * time.Second
)

// measureHandlers measures the time from firing an event until the handlers of all agents have run. All
// handlers run on this machine, so with 30 agents they compete for processors.
func measureHandlers(ctx context.Context, s system) ([]figure, error) {
	notes, err := watchOutputs(s)
	if err != nil {
		return nil, err
	}
	defer notes.file.Close()
	var took []time.Duration
	var silent int
	var before time.Duration
	for i := range handlerEvents + 1 {
		if err := wait(ctx, handlerPause); err != nil {
			return nil, err
		}
		if i == 1 {
			if before, err = busyHandlers(s); err != nil {
				return nil, err
			}
		}
		payload := fmt.Sprintf("handlers-%d", i)
		begun := time.Now()
		if err := s.fire(ctx, payload); err != nil {
			return nil, err
		}
		last, missing, err := notes.await(payload, begun.Add(handlerWait))
		if err != nil {
			return nil, fmt.Errorf("event %d: %w", i, err)
		}
		if i > 0 { // the first event warms up the caches
			took, silent = append(took, last.Sub(begun)), silent+missing
		}
	}
	if err := wait(ctx, handlerPause); err != nil {
		return nil, err
	}
	after, err := busyHandlers(s)
	if err != nil {
		return nil, err
	}
	what := fmt.Sprintf("event fired to handlers on all of %d agents", s.size())
	return []figure{
		{what + ", median", "ms", milliseconds(percentile(took, 50))},
		{what + ", longest", "ms", milliseconds(percentile(took, 100))},
		{what + ": not run within " + handlerWait.String(), "%", 100 * float64(silent) / float64(handlerEvents*s.size())},
		{
			fmt.Sprintf("processor time of one handler's run with the agent's share, %d agents", s.size()), "ms",
			milliseconds(after-before) / float64(handlerEvents*s.size()),
		},
	}, nil
}

// busyHandlers returns the CPU time of all finished handler runs, including their sandbox processes and the agents.
func busyHandlers(s system) (busy time.Duration, err error) {
	for agent := range s.size() {
		ended, err := endedChildren(s.pid(agent))
		if err != nil {
			return 0, err
		}
		busy += ended
	}
	return busy + threadTime(s), nil
}

// outputWatcher waits for handlers to write to their files. It uses inotify, because polling would take CPU
// time from the measured processes.
type outputWatcher struct {
	file  *os.File
	paths map[int32]string // watched files, by watch descriptor
	read  map[int32]int    // number of bytes already read, by watch descriptor
}

func watchOutputs(s system) (*outputWatcher, error) {
	fd, err := syscall.InotifyInit1(syscall.IN_NONBLOCK | syscall.IN_CLOEXEC)
	if err != nil {
		return nil, err
	}
	n := &outputWatcher{os.NewFile(uintptr(fd), "inotify"), make(map[int32]string), make(map[int32]int)}
	for agent := range s.size() {
		path := s.outputFile(agent)
		watch, err := syscall.InotifyAddWatch(fd, path, syscall.IN_MODIFY)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("watching %s: %w", path, err), n.file.Close())
		}
		n.paths[int32(watch)] = path
	}
	return n, nil
}

// await waits until all files contain payload or the deadline passes. It returns the time at which the wait
// ended, and the number of files without the payload.
func (w *outputWatcher) await(payload string, deadline time.Time) (last time.Time, missing int, err error) {
	if err := w.file.SetReadDeadline(deadline); err != nil {
		return last, 0, err
	}
	buffer := make([]byte, 4096)
	for had := make(map[int32]bool); len(had) < len(w.paths); {
		size, err := w.file.Read(buffer)
		last = time.Now()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return last, len(w.paths) - len(had), nil
		}
		if err != nil {
			return last, 0, err
		}
		// An inotify(7) event holds the watch descriptor, mask, cookie and name length. Events for a file
		// have no name.
		for rest := buffer[:size]; len(rest) >= syscall.SizeofInotifyEvent; {
			watch := int32(binary.NativeEndian.Uint32(rest))
			rest = rest[syscall.SizeofInotifyEvent+binary.NativeEndian.Uint32(rest[12:]):]
			content, err := os.ReadFile(w.paths[watch])
			if err != nil {
				return last, 0, err
			}
			news := string(content[w.read[watch]:])
			w.read[watch] = len(content)
			if strings.Contains(news, payload+"\n") {
				had[watch] = true
			}
		}
	}
	return last, 0, nil
}
