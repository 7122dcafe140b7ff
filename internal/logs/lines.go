// Package logs carries the log of an agent to its readers: to stderr, where it never makes
// the agent wait, and to the clients that follow it.
package logs

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/pace"
)

// Lines writes the log from a queue, so that the agent never waits for a reader that is
// slow, stopped or gone, or for a full disk. Lines that do not fit the queue are lost and
// counted. Close it at the end to write the last ones.
type Lines struct {
	to io.Writer

	mu           sync.Mutex
	queue        [][]byte
	size         int // bytes of waiting
	droppedCount int // lines that found no room
	isClosed     bool
	wake         chan struct{}
	done         chan struct{} // closed when nothing is written any more
}

const (
	// maxQueueSize bounds the queue, in bytes: some 5,000 lines.
	maxQueueSize = 1 << 20
	// maxWriteSize is how many bytes are written at once. The other process of an agent may write to
	// the same pipe, and so much of one is never cut in two: see pipe(7).
	maxWriteSize = 4096
	// closeTimeout is how long Close waits for the reader.
	closeTimeout = time.Second
)

func NewLines(to io.Writer) *Lines {
	l := &Lines{to: to, wake: make(chan struct{}, 1), done: make(chan struct{})}
	go l.run()
	return l
}

// Write takes whole lines. It never fails, since an error could not be logged either.
func (l *Lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isClosed || l.size+len(b) > maxQueueSize {
		l.droppedCount++
		return len(b), nil
	}
	if l.droppedCount > 0 {
		l.queueLocked(l.dropNoticeLocked())
	}
	l.queueLocked(bytes.Clone(b))
	return len(b), nil
}

func (l *Lines) queueLocked(line []byte) {
	l.queue = append(l.queue, line)
	l.size += len(line)
	l.wakeLocked()
}

// dropNoticeLocked returns the line that replaces those that were lost.
func (l *Lines) dropNoticeLocked() []byte {
	var line bytes.Buffer
	slog.New(slog.NewTextHandler(&line, nil)).Warn("lines of the log are missing here: its reader was too slow", "count", l.droppedCount)
	l.droppedCount = 0
	return line.Bytes()
}

func (l *Lines) wakeLocked() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *Lines) run() {
	defer close(l.done)
	streams := pace.Of(l.wake)
	for {
		lines, over := l.joinLines()
		if over {
			return
		}
		if lines == nil {
			<-l.wake
			streams.Wait(context.Background())
			continue
		}
		// Without a reader, or on a full disk, these lines are lost. The next may succeed.
		_, _ = l.to.Write(lines)
	}
}

// joinLines returns the lines that are written next: a longer one alone.
func (l *Lines) joinLines() (lines []byte, over bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 {
		if l.droppedCount > 0 && !l.isClosed {
			return l.dropNoticeLocked(), false
		}
		return nil, l.isClosed
	}
	for len(l.queue) > 0 && (len(lines) == 0 || len(lines)+len(l.queue[0]) <= maxWriteSize) {
		lines = append(lines, l.queue[0]...)
		l.size -= len(l.queue[0])
		l.queue = l.queue[1:]
	}
	return lines, false
}

// Close waits up to lastLines for the queue to be written.
func (l *Lines) Close() {
	l.mu.Lock()
	l.isClosed = true
	l.wakeLocked()
	l.mu.Unlock()
	select {
	case <-l.done:
	case <-time.After(closeTimeout):
	}
}

// SurviveBrokenPipe keeps this process alive when the reader of its log is gone. Go ends a
// program that writes to a broken stderr unless it has asked for SIGPIPE. Ignoring the
// signal would do too, but handlers would inherit that.
func SurviveBrokenPipe() {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
}
