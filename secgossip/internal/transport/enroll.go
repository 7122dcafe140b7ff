package transport

import (
	"context"
	"crypto/tls"
	"log/slog"
	"time"

	"github.com/secgossip/secgossip/internal/limit/slots"
	"github.com/secgossip/secgossip/pki"
)

// EnrollHandler serves an enrolling host: a host without a certificate whose preamble proves an invitation.
// The connection times out after enrollTimeout. The caller closes the connection.
type EnrollHandler func(conn *tls.Conn) error

// enrollTimeout limits an enrollment after its preamble. It equals the default timeout of the command. During that time
// the connection keeps its slot for unauthenticated peers.
const enrollTimeout = 30 * time.Second

// serveEnrollee runs a TLS handshake without a client certificate, and then calls serve.
func (t *Transport) serveEnrollee(raw *slots.Conn, serve EnrollHandler) {
	raw.MarkHello()
	ctx, cancel := context.WithTimeout(t.ctx, enrollTimeout)
	defer cancel()
	conn, err := raw.Handshake(ctx, pki.GuestTLS(t.config.Trust.Presented(t.config.Keys.Certificate)))
	t.panics.Record(err)
	if err == nil {
		deadline, _ := ctx.Deadline()
		err = conn.SetDeadline(deadline)
	}
	if err == nil {
		err = serve(conn)
	}
	if err != nil {
		t.countUnauthenticated(false)
		t.logger.Debug("cannot serve enrolling host",
			slog.String("source", raw.RemoteAddr().String()), slog.Any("error", err))
		return
	}
	conn.Close() // the exchange is complete, so an error does not matter
}
