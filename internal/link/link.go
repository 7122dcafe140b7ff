// Package link implements the protocol between the two processes of an agent. The runner runs handlers and
// opens no network socket. The network process drops its privileges before it accepts any traffic.
//
// A Link is one end of their socket pair, and carries values of type Message. Each end assumes that the other
// end is compromised. A frame has these fields:
//
//	length   uint32, big endian: size of kind and message; 64 KiB at most, about 1 MiB for some kinds
//	kind     one byte; each side has its own kinds
//	message  deterministic CBOR map with integer keys
//
// A frame that differs from the output of Append ends the link and both processes. If the send queue is full,
// Send fails, Offer drops the oldest offered message, and Deliver waits.
package link

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Side identifies one of the two ends of a link.
type Side int

// The two ends of a link.
const (
	Runner Side = iota
	Network
)

// MaxFrame is the maximum size of a frame for most kinds, in bytes. maxFrameSize lists the exceptions.
const MaxFrame = 64 << 10

const (
	// maxWaiting is the maximum number of queued messages from Offer, and separately from Deliver.
	maxWaiting = 1024
	// maxSentWaiting is the maximum number of queued messages from Send. It is only reached if the other end
	// has stopped reading.
	maxSentWaiting = 4096
	// maxFramesPerWrite is the maximum number of frames in one write. Frames are batched because each write
	// wakes the other process.
	maxFramesPerWrite = 64
	// maxBytes limits the queued bytes of each class. It fits 64 runs with their full output, which need 8
	// MiB.
	maxBytes = 12 << 20
	// frameTimeout is how long the other end may take to read a frame, or to finish sending a frame. A
	// healthy end never blocks for long between two frames.
	frameTimeout = 30 * time.Second
)

// ErrClosed is returned if the link has ended.
var ErrClosed = errors.New("the link between runner and network process is closed")

// Pipe is the connection under a Link, usually one end of a socket pair.
type Pipe interface {
	io.ReadWriteCloser
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
}

// Link is one end of the connection. Only one goroutine may call Receive. The other methods are safe for
// concurrent use.
type Link struct {
	side   Side
	pipe   Pipe
	reader *bufio.Reader

	mu           sync.Mutex
	queue        []queuedFrame
	loads        [3]load // queued messages and bytes per class
	droppedCount uint64
	isClosing    bool
	room         *sync.Cond // signaled when the queue has more space, or the link is closing
	wake         chan struct{}
	writerDone   chan struct{} // closed when writeQueued has ended
}

type queuedFrame struct {
	frame []byte
	class class
}

// class selects the behavior if the send queue is full.
type class int

const (
	classOffer   class = iota // drop the oldest offered message
	classSend                 // return an error
	classDeliver              // wait for space
)

// load counts the queued messages and bytes of one class.
type load struct{ messages, bytes int }

// isFull reports whether another message of this size would exceed the count most or maxBytes.
func (o load) isFull(most, size int) bool { return o.messages >= most || o.bytes+size > maxBytes }

// New returns the end of a link for side and starts its writer. The caller must call Close.
func New(pipe Pipe, side Side) *Link {
	l := &Link{side: side, pipe: pipe, reader: bufio.NewReader(pipe), wake: make(chan struct{}, 1), writerDone: make(chan struct{})}
	l.room = sync.NewCond(&l.mu)
	go l.writeQueued()
	return l
}

// Send queues a message that must arrive. It does not wait, and returns an error if the queue is full.
func (l *Link) Send(m Message) error { return l.enqueue(m, classSend) }

// Deliver queues a message that must arrive, and waits for space in the queue. If the other end stops
// reading, the link ends after frameTimeout.
func (l *Link) Deliver(m Message) error { return l.enqueue(m, classDeliver) }

// Offer queues a message that may be lost. If the queue is full, it drops the oldest offered message.
func (l *Link) Offer(m Message) error { return l.enqueue(m, classOffer) }

// Dropped returns the number of offered messages that were dropped because the other end was too slow.
func (l *Link) Dropped() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.droppedCount
}

func (l *Link) enqueue(m Message, class class) error {
	if l.side.emptyMessage(m.kind()) == nil {
		return fmt.Errorf("internal error: message of kind %d from the wrong side", m.kind())
	}
	frame, err := Append(make([]byte, 4), m)
	if err != nil {
		return err
	}
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	l.mu.Lock()
	defer l.mu.Unlock()
	waiting := &l.loads[class]
	for class == classDeliver && waiting.isFull(maxWaiting, len(frame)) && !l.isClosing {
		l.room.Wait()
	}
	if l.isClosing {
		return ErrClosed
	}
	for class == classOffer && waiting.isFull(maxWaiting, len(frame)) {
		l.dropOldestLocked()
	}
	if class == classSend && waiting.isFull(maxSentWaiting, len(frame)) {
		return errors.New("the other process of the agent has stopped reading")
	}
	l.queue = append(l.queue, queuedFrame{frame, class})
	waiting.messages++
	waiting.bytes += len(frame)
	l.wakeLocked()
	return nil
}

// dropOldestLocked drops the oldest offered message. A full queue always contains such a message, because no
// single frame exceeds maxBytes.
func (l *Link) dropOldestLocked() {
	for i, q := range l.queue {
		if q.class == classOffer {
			l.queue = slices.Delete(l.queue, i, i+1)
			l.noteDequeuedLocked(q)
			l.droppedCount++
			return
		}
	}
}

// noteDequeuedLocked subtracts a frame that has left the queue from the load of its class.
func (l *Link) noteDequeuedLocked(q queuedFrame) {
	waiting := &l.loads[q.class]
	waiting.messages--
	waiting.bytes -= len(q.frame)
	if q.class == classDeliver {
		l.room.Broadcast()
	}
}

func (l *Link) wakeLocked() {
	select {
	case l.wake <- struct{}{}:
	default: // a wakeup is already pending
	}
}

// writeQueued writes the queued frames. It returns when the link is closed and the queue is empty, or when a
// write fails.
func (l *Link) writeQueued() {
	defer close(l.writerDone)
	for {
		frames, over := l.joinFrames()
		if over {
			return
		}
		if frames == nil {
			<-l.wake // enqueue and Close send the wakeup
			continue
		}
		if err := l.pipe.SetWriteDeadline(time.Now().Add(frameTimeout)); err != nil {
			return
		}
		if _, err := l.pipe.Write(frames); err != nil {
			l.mu.Lock()
			l.isClosing, l.queue, l.loads = true, nil, [3]load{}
			l.room.Broadcast()
			l.mu.Unlock()
			if errors.Is(err, os.ErrDeadlineExceeded) {
				l.pipe.Close() // unblocks Receive
			}
			return // Receive still returns the remaining messages of a closed peer
		}
	}
}

// joinFrames removes frames from the queue and concatenates them for one write. It takes up to
// maxFramesPerWrite frames and MaxFrame bytes, or one larger frame. over is true if the link is closing and
// the queue is empty.
func (l *Link) joinFrames() (frames []byte, over bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 {
		return nil, l.isClosing
	}
	for i := 0; i < maxFramesPerWrite && len(l.queue) > 0 && (i == 0 || len(frames)+len(l.queue[0].frame) <= MaxFrame); i++ {
		q := l.queue[0]
		l.queue[0] = queuedFrame{} // release the frame
		l.queue = l.queue[1:]
		l.noteDequeuedLocked(q)
		frames = append(frames, q.frame...)
	}
	return frames, false
}

// Receive waits for the next message of the other side, without a time limit. It returns io.EOF if the other
// side has closed the link. After any error, the caller must not call Receive again.
func (l *Link) Receive() (Message, error) {
	if err := l.setReadDeadline(time.Time{}); err != nil {
		return nil, err
	}
	if _, err := l.reader.Peek(1); err != nil {
		return nil, closedAsEOF(err)
	}
	if err := l.setReadDeadline(time.Now().Add(frameTimeout)); err != nil {
		return nil, err
	}
	frame, err := readFrame(l.reader)
	if err != nil {
		return nil, err
	}
	other := Runner
	if l.side == Runner {
		other = Network
	}
	return other.Parse(frame)
}

// setReadDeadline sets the read deadline. It ignores the error of a closed pipe, because the data that the
// other end sent earlier is still readable.
func (l *Link) setReadDeadline(deadline time.Time) error {
	if err := l.pipe.SetReadDeadline(deadline); err != nil && closedAsEOF(err) != io.EOF {
		return err
	}
	return nil
}

// closedAsEOF converts the various errors for a closed connection to io.EOF.
func closedAsEOF(err error) error {
	for _, way := range []error{io.ErrClosedPipe, os.ErrClosed, syscall.ECONNRESET} {
		if errors.Is(err, way) {
			return io.EOF
		}
	}
	return err
}

// readFrame reads exactly one frame. It checks the size limit of the frame's kind before it allocates memory.
func readFrame(from io.Reader) ([]byte, error) {
	var head [5]byte
	if _, err := io.ReadFull(from, head[:4]); err != nil {
		return nil, fmt.Errorf("reading a frame: %w", err)
	}
	size := binary.BigEndian.Uint32(head[:])
	if size == 0 {
		return nil, errors.New("empty frame")
	}
	if _, err := io.ReadFull(from, head[4:]); err != nil {
		return nil, fmt.Errorf("reading a frame: %w", err)
	}
	if most := maxFrameSize(head[4]); int64(size) > int64(most) {
		return nil, fmt.Errorf("frame of %d bytes and kind %d exceeds the limit of %d bytes", size, head[4], most)
	}
	frame := make([]byte, size)
	frame[0] = head[4]
	if _, err := io.ReadFull(from, frame[1:]); err != nil {
		return nil, fmt.Errorf("reading a frame: %w", err)
	}
	return frame, nil
}

// flushTimeout is how long Close waits for the queued messages to be sent.
const flushTimeout = 2 * time.Second

// Close sends the queued messages for up to flushTimeout, and then closes the pipe.
func (l *Link) Close() error {
	l.mu.Lock()
	l.isClosing = true
	l.room.Broadcast()
	l.wakeLocked()
	l.mu.Unlock()
	select {
	case <-l.writerDone:
	case <-time.After(flushTimeout):
	}
	err := l.pipe.Close()
	<-l.writerDone // closing the pipe has ended a blocked write
	return err
}
