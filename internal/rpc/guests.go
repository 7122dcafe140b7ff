package rpc

import (
	"context"
	"crypto/tls"

	"github.com/secgossip/secgossip/internal/limit/slots"
)

// Guests serves invited clients, which have no certificate yet. A guest sends a preamble before its TLS handshake.
type Guests struct {
	TLS *tls.Config
	// Match returns the function that serves the guest with this preamble, or nil.
	Match func(preamble [32]byte) func(*tls.Conn) error
}

// ServeGuests makes the listener check the first bytes of each further connection for a preamble.
func (l *Listener) ServeGuests(guests Guests) { l.guests.Store(&guests) }

// serveGuest serves and closes a connection that begins with a valid preamble, and reports whether it has done so. The
// connection keeps its slot for unauthenticated peers, and its source gets no further slots. The end of ctx closes it.
func (l *Listener) serveGuest(ctx context.Context, raw *slots.Conn) bool {
	guests := l.guests.Load()
	var preamble [32]byte
	if guests == nil || raw.Peek(ctx, preamble[:]) != nil {
		return false
	}
	serve := guests.Match(preamble)
	if serve == nil {
		return false
	}
	defer raw.Release()
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	raw.MarkHello()
	_, _ = raw.Read(preamble[:]) // discards the bytes of Peek
	conn, err := raw.Handshake(ctx, guests.TLS)
	l.panics.Record(err)
	if err == nil && serve(conn) == nil {
		conn.Close()
	} else {
		l.droppedCount.Add(1)
	}
	return true
}
