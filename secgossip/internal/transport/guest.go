package transport

import (
	"context"
	"crypto/tls"
	"log/slog"
	"time"

	"github.com/secgossip/secgossip/internal/slots"
	"github.com/secgossip/secgossip/pki"
)

// EnrollHandler serves a host that has no certificate of the cluster yet, and has shown by its knock
// that it was invited. It has guestTimeout. The caller closes the connection.
type EnrollHandler func(conn *tls.Conn) error

// enrollTimeout is how long a guest may take after the handshake: two round trips, and a few
// writes to disk. It keeps its place among the strangers meanwhile.
const enrollTimeout = 10 * time.Second

// serveEnrollee shakes hands with a guest and has it served. It shows no certificate.
func (t *Transport) serveEnrollee(raw *slots.Conn, serve EnrollHandler) {
	raw.MarkHello()
	ctx, cancel := context.WithTimeout(t.ctx, handshakeTimeout)
	defer cancel()
	conn, err := raw.Handshake(ctx, pki.GuestTLS(t.config.Trust.Presented(t.config.Certificate)))
	if err == nil {
		err = conn.SetDeadline(t.now().Add(enrollTimeout))
	}
	if err == nil {
		err = serve(conn)
	}
	if err != nil {
		t.countUnauthenticated(false)
		t.logger.Debug("guest not served", slog.String("source", raw.RemoteAddr().String()), slog.Any("error", err))
		return
	}
	conn.Close() // all there was to say is said
}
