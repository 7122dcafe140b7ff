package logs

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/internal/limit/pace"
)

// Lines is an io.Writer that writes log lines through a queue, so that a slow reader or a full disk never blocks the
// agent. Lines that do not fit into the queue are dropped and counted. Call Close to flush the queue.
type Lines struct {
	destination Log

	mu           sync.Mutex
	queue        [][]byte
	size         int // total size of queue in bytes
	droppedCount int // lines dropped since the last notice
	isClosed     bool
	wake         chan struct{}
	doneCh       chan struct{} // closed when the writer goroutine has exited
}

const (
	// maxQueueSize limits the queue in bytes, to about 5,000 lines.
	maxQueueSize = 1 << 20
	// maxWriteSize limits the lines that are combined into one write. It equals PIPE_BUF, so that the write
	// is atomic if the agent's other process uses the same pipe. See pipe(7).
	maxWriteSize = 4096
	// closeTimeout is how long Close waits for the queue to be written.
	closeTimeout = time.Second
)

// NewLines returns a Lines and starts its writer goroutine. The caller must call Close.
func NewLines(destination Log) *Lines {
	l := &Lines{destination: destination, wake: make(chan struct{}, 1), doneCh: make(chan struct{})}
	go l.writeLoop()
	return l
}

// Log returns the log that writes through the queue.
func (l *Lines) Log() Log { return l.destination.withOutput(l) }

// Write queues b, which must consist of whole lines. It never fails, because the error could not be logged.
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
	pace.WakeLoop(l.wake)
}

// dropNoticeLocked returns a log line with the number of dropped lines, and resets the count.
func (l *Lines) dropNoticeLocked() []byte {
	const message = "log lines were dropped here, because the reader was too slow"
	notice := slog.NewRecord(time.Now(), slog.LevelWarn, message, 0)
	notice.Add("count", l.droppedCount)
	l.droppedCount = 0
	return l.destination.formatRecord(notice)
}

func (l *Lines) writeLoop() {
	defer close(l.doneCh)
	streams := pace.New(l.wake)
	for {
		lines, over := l.takeLines()
		if over {
			return
		}
		if lines == nil {
			<-l.wake
			streams.Wait(context.Background())
			continue
		}
		// After an error such as a full disk, these lines are lost. Later writes may succeed.
		l.destination.writeLines(lines)
	}
}

// takeLines removes and returns queued lines up to maxWriteSize, or a single longer line. over is true if l
// is closed and the queue is empty.
func (l *Lines) takeLines() (lines []byte, over bool) {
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

// Close waits up to closeTimeout for the queue to be written.
func (l *Lines) Close() {
	l.mu.Lock()
	l.isClosed = true
	pace.WakeLoop(l.wake)
	l.mu.Unlock()
	select {
	case <-l.doneCh:
	case <-time.After(closeTimeout):
	}
}

// SurviveBrokenPipe keeps this process alive when the reader of its log exits. A Go program dies on a write
// to a broken stderr unless it handles SIGPIPE. signal.Ignore would work too, but child processes would
// inherit that.
func SurviveBrokenPipe() {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
}
