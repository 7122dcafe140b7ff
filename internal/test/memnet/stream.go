package memnet

import (
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// conn is one end of a stream. It implements net.Conn, and has CloseWrite like *net.TCPConn.
type conn struct {
	host                  *Host
	localAddr, remoteAddr netip.AddrPort
	readPipe, writePipe   *pipe
	isClosed              bool // this end was closed
	writeClosed           bool
	isReset               bool // a reset has arrived
	isWriting             bool // a Write is running; other Writes wait
	readDeadline          deadline
	writeDeadline         deadline
}

// newStreamLocked returns both ends of a new stream, the dialler's end first.
func newStreamLocked(dialler *Host, from netip.AddrPort, acceptor *Host, to netip.AddrPort) (*conn, *conn) {
	there, back := newPipe(dialler.net), newPipe(dialler.net)
	a := &conn{host: dialler, localAddr: from, remoteAddr: to, readPipe: back, writePipe: there}
	b := &conn{host: acceptor, localAddr: to, remoteAddr: from, readPipe: there, writePipe: back}
	there.sender, there.receiver = a, b
	back.sender, back.receiver = b, a
	dialler.conns[a] = true
	acceptor.conns[b] = true
	return a, b
}

// Read waits for data. After the last byte it returns io.EOF if the peer has closed its end, or ECONNRESET
// after a reset.
func (c *conn) Read(b []byte) (int, error) {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	for {
		switch {
		case c.isClosed:
			return 0, c.errorOf("read", net.ErrClosed)
		case c.readDeadline.hasPassed():
			return 0, c.errorOf("read", os.ErrDeadlineExceeded)
		case len(b) == 0:
			return 0, nil
		case c.readPipe.arrivedBytes > 0:
			return c.readPipe.readLocked(b), nil
		case c.readPipe.hasEnded && c.readPipe.buffer.Len() == 0:
			return 0, io.EOF
		case c.isReset:
			return 0, c.errorOf("read", os.NewSyscallError("read", syscall.ECONNRESET))
		}
		c.readPipe.cond.Wait()
	}
}

// Write blocks until all bytes are buffered. With an error it returns the number of buffered bytes.
func (c *conn) Write(b []byte) (int, error) {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	for c.isWriting { // a deadline or Close also ends the running Write, and so this wait
		c.writePipe.cond.Wait()
	}
	c.isWriting = true
	defer func() {
		c.isWriting = false
		c.writePipe.cond.Broadcast()
	}()
	written := 0
	for {
		if err := c.writeErrorLocked(); err != nil {
			return written, err
		}
		if count := min(c.writePipe.roomLocked(), len(b)-written); count > 0 {
			c.writePipe.writeLocked(b[written : written+count])
			written += count
		}
		if written == len(b) {
			return written, nil
		}
		if c.writePipe.roomLocked() == 0 {
			c.writePipe.cond.Wait()
		}
	}
}

func (c *conn) writeErrorLocked() error {
	switch {
	case c.isClosed:
		return c.errorOf("write", net.ErrClosed)
	case c.writeDeadline.hasPassed():
		return c.errorOf("write", os.ErrDeadlineExceeded)
	case c.writeClosed, c.isReset && c.readPipe.hasEnded:
		return c.errorOf("write", os.NewSyscallError("write", syscall.EPIPE))
	case c.isReset:
		return c.errorOf("write", os.NewSyscallError("write", syscall.ECONNRESET))
	}
	return nil
}

// CloseWrite closes the sending direction. The peer reads io.EOF after the written data. The other direction
// stays open.
func (c *conn) CloseWrite() error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	if c.isClosed {
		return c.errorOf("close", net.ErrClosed)
	}
	c.closeWriteLocked()
	return nil
}

func (c *conn) closeWriteLocked() {
	if !c.writeClosed && !c.isReset {
		c.writeClosed = true
		c.writePipe.sendLocked(segment{end: true})
		c.writePipe.cond.Broadcast()
	}
}

// Close closes both directions. Written data still arrives. If received data is unread, the peer gets a reset
// instead of io.EOF, as on Linux.
func (c *conn) Close() error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	switch {
	case c.isClosed:
		return c.errorOf("close", net.ErrClosed)
	case c.readPipe.arrivedBytes > 0:
		c.abortLocked()
	default:
		c.closeWriteLocked()
		c.closeSilentlyLocked()
	}
	return nil
}

// abortLocked closes this end with a reset. The reset arrives after the data in transit, and stalled data is
// discarded.
func (c *conn) abortLocked() {
	c.closeSilentlyLocked()
	c.writePipe.stalledSegment = segment{}
	c.writePipe.sendLocked(segment{reset: true})
}

// markResetLocked marks this end as reset.
func (c *conn) markResetLocked() {
	c.isReset = true
	c.writePipe.isCut = true
	c.wakeLocked()
}

// closeSilentlyLocked closes this end without notifying the peer.
func (c *conn) closeSilentlyLocked() {
	c.isClosed = true
	delete(c.host.conns, c)
	c.readDeadline.stopLocked(c.host.net)
	c.writeDeadline.stopLocked(c.host.net)
	c.wakeLocked()
}

func (c *conn) wakeLocked() {
	c.readPipe.cond.Broadcast()
	c.writePipe.cond.Broadcast()
}

// LocalAddr returns a *net.TCPAddr.
func (c *conn) LocalAddr() net.Addr { return net.TCPAddrFromAddrPort(c.localAddr) }

// RemoteAddr returns a *net.TCPAddr.
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remoteAddr) }

// SetDeadline sets both deadlines.
func (c *conn) SetDeadline(t time.Time) error {
	return c.setDeadlines(t, &c.readDeadline, &c.writeDeadline)
}

// SetReadDeadline sets the read deadline, also for a blocked Read. The zero time means no deadline.
func (c *conn) SetReadDeadline(t time.Time) error { return c.setDeadlines(t, &c.readDeadline) }

// SetWriteDeadline sets the write deadline, also for a blocked Write. The zero time means no deadline.
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadlines(t, &c.writeDeadline) }

func (c *conn) setDeadlines(t time.Time, deadlines ...*deadline) error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	if c.isClosed {
		return c.errorOf("set", net.ErrClosed)
	}
	for _, d := range deadlines {
		d.setLocked(c.host.net, t, c.wakeLocked)
	}
	return nil
}

func (c *conn) errorOf(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// deadline is the time at which blocked calls fail. The zero value means no deadline.
type deadline struct {
	dueAt time.Time
	timer *time.Timer
}

func (d *deadline) hasPassed() bool { return !d.dueAt.IsZero() && !time.Now().Before(d.dueAt) }

func (d *deadline) setLocked(n *Network, t time.Time, wake func()) {
	d.stopLocked(n)
	d.dueAt = time.Time{}
	if !t.IsZero() {
		// Convert t to the monotonic clock, so that the deadline has certainly passed when the timer fires.
		left := time.Until(t)
		d.dueAt = time.Now().Add(left)
		d.timer = n.startTimerLocked(left, wake) // fires immediately if t has passed
	}
}

func (d *deadline) stopLocked(n *Network) {
	n.stopTimerLocked(d.timer)
	d.timer = nil
}
