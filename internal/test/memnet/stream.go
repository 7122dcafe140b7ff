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
	host          *Host
	local, remote netip.AddrPort
	in, out       *pipe
	closed        bool // this end was closed
	writeClosed   bool
	isReset       bool // a reset has arrived
	isWriting     bool // a Write is running; other Writes wait
	readDeadline  deadline
	writeDeadline deadline
}

// newStreamLocked returns both ends of a new stream, the dialler's end first.
func newStreamLocked(dialler *Host, from netip.AddrPort, acceptor *Host, to netip.AddrPort) (*conn, *conn) {
	there, back := newPipe(dialler.net), newPipe(dialler.net)
	a := &conn{host: dialler, local: from, remote: to, in: back, out: there}
	b := &conn{host: acceptor, local: to, remote: from, in: there, out: back}
	there.from, there.to = a, b
	back.from, back.to = b, a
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
		case c.closed:
			return 0, c.errorOf("read", net.ErrClosed)
		case c.readDeadline.hasPassed():
			return 0, c.errorOf("read", os.ErrDeadlineExceeded)
		case len(b) == 0:
			return 0, nil
		case c.in.arrivedBytes > 0:
			return c.in.readLocked(b), nil
		case c.in.hasEnded && c.in.buffer.Len() == 0:
			return 0, io.EOF
		case c.isReset:
			return 0, c.errorOf("read", os.NewSyscallError("read", syscall.ECONNRESET))
		}
		c.in.cond.Wait()
	}
}

// Write blocks until all bytes are buffered. With an error it returns the number of buffered bytes.
func (c *conn) Write(b []byte) (int, error) {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	for c.isWriting { // a deadline or Close also ends the running Write, and so this wait
		c.out.cond.Wait()
	}
	c.isWriting = true
	defer func() {
		c.isWriting = false
		c.out.cond.Broadcast()
	}()
	written := 0
	for {
		if err := c.writeErrorLocked(); err != nil {
			return written, err
		}
		if count := min(c.out.roomLocked(), len(b)-written); count > 0 {
			c.out.writeLocked(b[written : written+count])
			written += count
		}
		if written == len(b) {
			return written, nil
		}
		if c.out.roomLocked() == 0 {
			c.out.cond.Wait()
		}
	}
}

func (c *conn) writeErrorLocked() error {
	switch {
	case c.closed:
		return c.errorOf("write", net.ErrClosed)
	case c.writeDeadline.hasPassed():
		return c.errorOf("write", os.ErrDeadlineExceeded)
	case c.writeClosed, c.isReset && c.in.hasEnded:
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
	if c.closed {
		return c.errorOf("close", net.ErrClosed)
	}
	c.endLocked()
	return nil
}

func (c *conn) endLocked() {
	if !c.writeClosed && !c.isReset {
		c.writeClosed = true
		c.out.sendLocked(segment{end: true})
		c.out.cond.Broadcast()
	}
}

// Close closes both directions. Written data still arrives. If received data is unread, the peer gets a reset
// instead of io.EOF, as on Linux.
func (c *conn) Close() error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	switch {
	case c.closed:
		return c.errorOf("close", net.ErrClosed)
	case c.in.arrivedBytes > 0:
		c.abortLocked()
	default:
		c.endLocked()
		c.shutLocked()
	}
	return nil
}

// abortLocked closes this end with a reset. The reset arrives after the data in transit, and stalled data is
// discarded.
func (c *conn) abortLocked() {
	c.shutLocked()
	c.out.stalledSegment = segment{}
	c.out.sendLocked(segment{reset: true})
}

// failLocked marks this end as reset.
func (c *conn) failLocked() {
	c.isReset = true
	c.out.isCut = true
	c.wakeLocked()
}

// shutLocked closes this end without notifying the peer.
func (c *conn) shutLocked() {
	c.closed = true
	delete(c.host.conns, c)
	c.readDeadline.stopLocked(c.host.net)
	c.writeDeadline.stopLocked(c.host.net)
	c.wakeLocked()
}

func (c *conn) wakeLocked() {
	c.in.cond.Broadcast()
	c.out.cond.Broadcast()
}

// LocalAddr returns a *net.TCPAddr.
func (c *conn) LocalAddr() net.Addr { return net.TCPAddrFromAddrPort(c.local) }

// RemoteAddr returns a *net.TCPAddr.
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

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
	if c.closed {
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
	at    time.Time
	timer *time.Timer
}

func (d *deadline) hasPassed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

func (d *deadline) setLocked(n *Network, t time.Time, wake func()) {
	d.stopLocked(n)
	d.at = time.Time{}
	if !t.IsZero() {
		// Convert t to the monotonic clock, so that the deadline has certainly passed when the timer fires.
		left := time.Until(t)
		d.at = time.Now().Add(left)
		d.timer = n.startTimerLocked(left, wake) // fires immediately if t has passed
	}
}

func (d *deadline) stopLocked(n *Network) {
	n.stopTimerLocked(d.timer)
	d.timer = nil
}
