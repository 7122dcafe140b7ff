package sockets

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// gatherShare is the ratio of the round trip to the wait of a write. Both ends wait, which makes a round trip at
	// most 2.5 % longer. The wait has whole milliseconds, so no write waits below a round trip of 80 ms.
	gatherShare = 80
	// maxGatherTime limits the wait of a write. The frames of a call follow each other sooner.
	maxGatherTime = 10 * time.Millisecond

	// maxGathered is the maximum number of bytes that wait. They fit into the smallest usual send buffer.
	maxGathered = 16 << 10

	// closeTimeout limits how long Close waits for room in the send buffer. Linux has that room; see sendState.
	closeTimeout = time.Second
)

// GatherWrites returns a connection that sends successive small writes together if the peer is far. HTTP/2 writes each
// frame separately, and each lost packet stalls all calls. The peer must answer the first write, as in TLS, because
// that answer measures the round trip. GatherWrites returns connections other than TCP unchanged.
func GatherWrites(conn net.Conn) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	return &GatheringConn{Conn: tcp, readState: func() (sendState, bool) { return readSendState(tcp) }}
}

// GatheringListener is a listener that applies GatherWrites to each connection.
type GatheringListener struct{ net.Listener }

// Accept implements net.Listener.
func (l GatheringListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return GatherWrites(conn), nil
}

// sendState holds the kernel's view of a connection.
type sendState struct {
	// minRoundTrip excludes lost packets and the processor time of a busy peer.
	minRoundTrip time.Duration
	// hasBacklog reports whether earlier bytes are still unsent. The kernel then joins further writes itself, and the
	// send buffer may have no room for a later flush.
	hasBacklog bool
}

// GatheringConn is a TCP connection that holds small writes back for a moment. GatherWrites creates it.
type GatheringConn struct {
	net.Conn
	readState func() (state sendState, isKnown bool)

	firstWrite atomic.Pointer[time.Time]
	roundTrip  atomic.Int64 // a time.Duration; 0 until the answer to the first write

	mu      sync.Mutex
	pending []byte
	timer   *time.Timer // flushes pending; nil before the first wait
	isDone  bool        // no further write may wait, because of a close or an error
}

// Read implements net.Conn.
func (c *GatheringConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if sentAt := c.firstWrite.Load(); sentAt != nil && n > 0 && c.roundTrip.Load() == 0 {
		c.roundTrip.Store(int64(max(time.Since(*sentAt), 1)))
	}
	return n, err
}

// Write implements net.Conn.
func (c *GatheringConn) Write(b []byte) (int, error) {
	if c.firstWrite.Load() == nil {
		c.firstWrite.Store(new(time.Now()))
	}
	isHeld, err := c.holdOrFlush(b)
	if err != nil {
		return 0, err
	}
	if isHeld {
		return len(b), nil
	}
	return c.Conn.Write(b) // without the lock, so that Close interrupts it at once
}

// holdOrFlush appends b to the pending bytes if b should wait. Otherwise it sends the pending bytes.
func (c *GatheringConn) holdOrFlush(b []byte) (isHeld bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isDone || len(c.pending)+len(b) > maxGathered {
		return false, c.flushLocked()
	}
	if len(c.pending) == 0 {
		delay := c.gatherTime()
		if delay == 0 {
			return false, nil
		}
		c.timer = time.AfterFunc(delay, c.flushAfterWait)
	}
	c.pending = append(c.pending, b...)
	return true, nil
}

// gatherTime returns how long a write waits for further writes, or 0.
func (c *GatheringConn) gatherTime() time.Duration {
	roundTrip := time.Duration(c.roundTrip.Load())
	if roundTrip < gatherShare*time.Millisecond {
		return 0
	}
	if state, isKnown := c.readState(); isKnown {
		if state.hasBacklog {
			return 0
		}
		roundTrip = min(roundTrip, state.minRoundTrip)
	}
	return min(roundTrip/gatherShare, maxGatherTime).Truncate(time.Millisecond)
}

func (c *GatheringConn) flushAfterWait() {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.flushLocked() // the next Write or Close tries again, and returns the error
}

// flushLocked sends the pending bytes. After an error, it keeps the unsent bytes.
func (c *GatheringConn) flushLocked() error {
	if len(c.pending) == 0 {
		return nil
	}
	c.timer.Stop()
	n, err := c.Conn.Write(c.pending)
	if err != nil {
		c.pending, c.isDone = c.pending[n:], true
		return err
	}
	c.pending = nil
	return nil
}

// finishWrites sends the pending bytes. Later writes go directly to the socket.
func (c *GatheringConn) finishWrites() error {
	defer time.AfterFunc(closeTimeout, func() { c.Conn.Close() }).Stop()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isDone = true
	if len(c.pending) > 0 {
		_ = c.SetWriteDeadline(time.Time{}) // crypto/tls lets the deadline expire after its last record
	}
	return c.flushLocked()
}

// CloseWrite sends the pending bytes, and shuts down the writing side.
func (c *GatheringConn) CloseWrite() error {
	if err := c.finishWrites(); err != nil {
		return err
	}
	return c.Conn.(*net.TCPConn).CloseWrite()
}

// Close sends the pending bytes, and closes the connection.
func (c *GatheringConn) Close() error {
	flushErr := c.finishWrites()
	return errors.Join(flushErr, c.Conn.Close())
}
