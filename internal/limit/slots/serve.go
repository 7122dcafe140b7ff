package slots

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

// acceptPause is the wait after a failed Accept, which usually means that the process is out of file
// descriptors. Retrying immediately would waste a CPU, and giving up would end the service.
const acceptPause = 100 * time.Millisecond

// evictionTimeout limits how long Serve waits for the handler of an evicted connection. The handler of an
// enrolling host may be blocked on a slow disk, and must not delay other connections.
const evictionTimeout = 100 * time.Millisecond

// Serve accepts connections and calls handle for each in a new goroutine. If a connection gets no slot, Serve
// calls refused and closes it without a reply. Cancelling ctx closes all connections that occupy a slot.
// Serve returns after listener is closed and all calls of handle have returned.
//
// handle should call Conn.Release as soon as the peer has authenticated. It must close the connection or pass
// it to a new owner. It must return soon if the connection is closed.
func (p *Pool) Serve(ctx context.Context, listener net.Listener, refused func(), handle func(*Conn)) {
	defer context.AfterFunc(ctx, p.closeAll)()
	var running sync.WaitGroup
	defer running.Wait()
	for {
		raw, err := listener.Accept()
		switch {
		case err == nil:
		case ctx.Err() != nil, errors.Is(err, net.ErrClosed):
			return
		default:
			retry.Sleep(ctx, acceptPause)
			continue
		}
		conn, victim := p.allocate(raw)
		if victim != nil {
			// Wait for the evicted handler, which normally returns within a millisecond. Otherwise a flood of
			// connections could pile up terminating goroutines faster than the CPU can finish them.
			victim.Close()
			select {
			case <-victim.releaseCh:
			case <-time.After(evictionTimeout):
			}
		}
		if conn == nil {
			refused()
			raw.Close()
			continue
		}
		running.Go(func() {
			defer conn.Release()
			handle(conn)
		})
		if ctx.Err() != nil {
			conn.Close() // closeAll may have run before this connection was added
		}
	}
}

// closeAll closes all connections that occupy a slot.
func (p *Pool) closeAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		c.Conn.Close()
	}
}
