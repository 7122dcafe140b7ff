// Package link connects the two processes of an agent. The runner runs handlers and opens no network socket. The
// network process drops its privileges before it accepts any traffic.
//
// Each process calls functions of the other process. The type of a message selects the function. [Link.Serve] runs the
// local functions, [Link.Send] starts a remote function, and [Call] also waits for its result. To add a function,
// declare its message in this package, and add the function to the Serve call of the receiving process.
//
// The runner assumes that the network process is compromised. An unknown message, an exceeded limit or another
// encoding of a message ends the link and both processes.
package link

import (
	"errors"
	"io"
	"os"
	"slices"
	"sync"
	"time"
)

// Side identifies one of the two ends of a link.
type Side int

// The two ends of a link.
const (
	Runner Side = iota
	Network
)

const (
	// sendLimit is the number of queued bytes at which Send waits.
	sendLimit = 512 << 10
	// offerLimit is the number of queued bytes at which Offer fails. It is higher than sendLimit, so that a flood of
	// events leaves room for calls and queries.
	offerLimit = 12 << 20
	// writeSize is the maximum number of bytes in one write. Frames share a write, because each write wakes
	// the other process.
	writeSize = 64 << 10
	// readSize is the size of the read buffer, which holds about 50 small events. Larger frames bypass it.
	readSize = 16 << 10
	// frameTimeout is how long the other end may take to read writeSize bytes, or to finish sending a frame.
	frameTimeout = 30 * time.Second
	// flushTimeout is how long Close waits for the queued messages to be sent.
	flushTimeout = 2 * time.Second
)

// ErrClosed is returned if the link has ended.
var ErrClosed = errors.New("the link between runner and network process is closed")

// ErrFull is returned if a message is dropped because the queue is full.
var ErrFull = errors.New("the other process of the agent has stopped reading")

// Pipe is the connection under a Link, usually one end of a socket pair.
type Pipe interface {
	io.ReadWriteCloser
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
}

// Link is one end of the connection. Messages arrive in the order in which they were queued. The methods are safe for
// concurrent use.
type Link struct {
	side       Side
	pipe       Pipe
	writerDone chan struct{} // closed when writeQueue has ended

	mu        sync.Mutex
	queue     []byte     // frames that wait for writeQueue
	change    *sync.Cond // signals a change of queue or isClosing
	isClosing bool
	lastCall  uint64                        // number of the latest call
	openCalls map[uint64]func([]byte) error // decodes the result of each call that waits
}

// New returns the end of a link for side and starts its writer. The caller must call Close.
func New(pipe Pipe, side Side) *Link {
	l := &Link{side: side, pipe: pipe, writerDone: make(chan struct{}), openCalls: make(map[uint64]func([]byte) error)}
	l.change = sync.NewCond(&l.mu)
	go l.writeQueue()
	return l
}

// Send queues a message that must arrive. It waits for room in the queue. If the other end stops reading, the link ends
// after frameTimeout. message is a pointer to a message type of this package.
func (l *Link) Send(message any) error {
	return l.queueFrame(messageTypeName(message), 0, message, true)
}

// Offer queues a message that may be lost. It never waits, and returns ErrFull if the queue is full.
func (l *Link) Offer(message any) error {
	return l.queueFrame(messageTypeName(message), 0, message, false)
}

func (l *Link) queueFrame(name string, call uint64, body any, canWait bool) error {
	raw, err := encodeFrame(name, call, body, l.side.otherSide().maxFrame())
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for canWait && len(l.queue) >= sendLimit && !l.isClosing {
		l.change.Wait()
	}
	if l.isClosing {
		return ErrClosed
	}
	if len(l.queue) >= offerLimit {
		return ErrFull
	}
	l.queue = append(l.queue, raw...)
	l.change.Broadcast()
	return nil
}

// writeQueue writes the queued frames. It returns when the link is closing and the queue is empty, or when
// a write fails.
func (l *Link) writeQueue() {
	defer close(l.writerDone)
	defer l.stopQueueing()
	for frames := l.takeQueue(); len(frames) > 0; frames = l.takeQueue() {
		for part := range slices.Chunk(frames, writeSize) {
			_ = l.pipe.SetWriteDeadline(time.Now().Add(frameTimeout)) // fails only if Write fails, too
			_, err := l.pipe.Write(part)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				l.pipe.Close() // ends Serve
			}
			if err != nil {
				return // Serve still reads the last messages of a closed peer
			}
		}
	}
}

// takeQueue waits for frames and removes them from the queue. It returns nil if the link is closing and none is left.
func (l *Link) takeQueue() (frames []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.queue) == 0 && !l.isClosing {
		l.change.Wait()
	}
	frames, l.queue = l.queue, nil
	l.change.Broadcast()
	return frames
}

func (l *Link) stopQueueing() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isClosing = true
	l.change.Broadcast()
}

// Close sends the queued messages for up to flushTimeout, and then closes the pipe.
func (l *Link) Close() error {
	l.stopQueueing()
	select {
	case <-l.writerDone:
	case <-time.After(flushTimeout):
	}
	err := l.pipe.Close()
	<-l.writerDone // closing the pipe has ended a blocked write
	return err
}
