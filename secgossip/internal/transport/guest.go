package transport

import (
	"context"
	"crypto/tls"
	"log/slog"
	"time"

	"github.com/secgossip/secgossip/internal/slots"
	"github.com/secgossip/secgossip/pki"
)

// Guest serves a host that has no certificate of the cluster yet, and has shown by its knock
// that it was invited. It has guestTimeout. The caller closes the connection.
type Guest func(conn *tls.Conn) error

// guestTimeout is how long a guest may take after the handshake: two round trips, and a few
// writes to disk. It keeps its place among the strangers meanwhile.
const guestTimeout = 10 * time.Second

// serveGuest shakes hands with a guest and has it served. It shows no certificate.
func (t *Transport) serveGuest(raw *slots.Conn, serve Guest) {
	raw.MarkHello()
	ctx, cancel := context.WithTimeout(t.ctx, handshakeTimeout)
	defer cancel()
	conn, err := raw.Handshake(ctx, pki.GuestTLS(t.config.Trust.Presented(t.config.Certificate)))
	if err == nil {
		err = conn.SetDeadline(t.now().Add(guestTimeout))
	}
	if err == nil {
		err = serve(conn)
	}
	if err != nil {
		t.dropStranger(false)
		t.logger.Debug("guest not served", slog.String("source", raw.RemoteAddr().String()), slog.Any("error", err))
		return
	}
	conn.Close() // all there was to say is said
}
