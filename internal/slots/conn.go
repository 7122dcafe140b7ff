package slots

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"sync"
)

// Conn is a connection that holds a place.
type Conn struct {
	net.Conn
	pool         *Pool
	source       netip.Prefix
	isKnown      bool
	hasSentHello bool          // under places.mu
	evicted      chan struct{} // closed when it had to make room
	released     chan struct{} // closed by GiveBack
	releaseOnce  sync.Once

	// Of the goroutine that shakes hands.
	handshakeCtx context.Context // nil before and after
	hasTurn      bool            // whether we have a turn now
	bytesLeft    int             // bytes of maxHandshake that may still be read

	atClose   func()
	closeOnce sync.Once
	closed    chan struct{} // closed by Close
}

// Source is where it comes from.
func (c *Conn) Source() netip.Prefix { return c.source }

// MarkHello notes that the other end has said what an honest one begins with. Those
// who have not make room first.
func (c *Conn) MarkHello() {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	c.hasSentHello = true
}

// Release ends the place; the connection lives on, if it was not closed to make
// room. It reports whether the place was held until now.
func (c *Conn) Release() bool {
	c.pool.mu.Lock()
	held := c.pool.removeLocked(c)
	c.pool.mu.Unlock()
	c.releaseOnce.Do(func() { close(c.released) })
	return held
}

// AtClose has f run once the connection is closed. Call it only while nobody else has the
// connection: after GiveBack, before it is handed on.
func (c *Conn) AtClose(f func()) { c.atClose = f }

// Closed is closed once the connection is.
func (c *Conn) Closed() <-chan struct{} { return c.closed }

// Close closes the connection. It does not give its place back.
func (c *Conn) Close() error {
	err := c.Conn.Close()
	c.closeOnce.Do(func() {
		close(c.closed)
		if c.atClose != nil {
			c.atClose()
		}
	})
	return err
}

// maxHandshake is how many bytes of the other end a handshake may read. Hello and
// certificates of an honest one have 5 kB, and crypto/tls may read a few more kB
// of what follows. It would itself take, and keep until it has all, certificates
// of 256 KiB from anybody.
const maxHandshake = 32 << 10

var errLongHandshake = errors.New("handshake is too long")

// Handshake is the listener's side of a TLS handshake, in turns with others. It
// ends with ctx, which must have a deadline.
func (c *Conn) Handshake(ctx context.Context, config *tls.Config) (*tls.Conn, error) {
	deadline, _ := ctx.Deadline()
	if err := c.SetDeadline(deadline); err != nil {
		return nil, err
	}
	c.handshakeCtx, c.bytesLeft = ctx, maxHandshake
	defer func() {
		c.endTurn()
		c.handshakeCtx = nil
	}()
	if err := c.awaitTurn(); err != nil {
		return nil, err
	}
	conn := tls.Server(c, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	return conn, nil
}

// Read gives up the turn for as long as the other end says nothing.
func (c *Conn) Read(b []byte) (int, error) {
	if c.handshakeCtx == nil {
		return c.Conn.Read(b)
	}
	if c.bytesLeft == 0 {
		return 0, errLongHandshake
	}
	c.endTurn()
	n, err := c.Conn.Read(b[:min(len(b), c.bytesLeft)])
	c.bytesLeft -= n
	if err != nil {
		return n, err
	}
	return n, c.awaitTurn()
}

// Write gives up the turn for as long as the other end takes nothing.
func (c *Conn) Write(b []byte) (int, error) {
	if c.handshakeCtx == nil {
		return c.Conn.Write(b)
	}
	c.endTurn()
	n, err := c.Conn.Write(b)
	if err != nil {
		return n, err
	}
	return n, c.awaitTurn()
}
