package slots

import (
	"net"
	"runtime"
)

// handshakeSemaphore are how many handshakes of one listener compute at the same time. A
// listener's part takes about a millisecond (the hybrid key exchange, a signature,
// and the other end's chain), and those who wait are served in the order in which
// they came. So with one turn and 256 places nobody waits much longer than a
// quarter of a second, and the rest of the agent has the other half of the
// processors; on a single one, handshakes are one goroutine among the others.
type handshakeSemaphore chan struct{}

func newHandshakeSemaphore() handshakeSemaphore {
	return make(handshakeSemaphore, max(1, runtime.GOMAXPROCS(0)/2))
}

// awaitTurn waits for a turn, until the deadline of the handshake or until the
// connection had to make room.
func (c *Conn) awaitTurn() error {
	select {
	case c.pool.handshakes <- struct{}{}:
		c.hasTurn = true
		return nil
	case <-c.evicted:
		return net.ErrClosed
	case <-c.handshakeCtx.Done():
		return c.handshakeCtx.Err()
	}
}

func (c *Conn) endTurn() {
	if c.hasTurn {
		c.hasTurn = false
		<-c.pool.handshakes
	}
}
