package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// A node renews its certificate on a separate stream. After the sync, the node sends a request, and the
// keeper sends the answer. Protocol 7.11.

// Renew sends a request for a new certificate to a keeper and returns the answer. It takes at most streamTimeout.
func (t *Transport) Renew(ctx context.Context, keeper *guard.Peer, request []byte) (answer []byte, err error) {
	err = t.WithStream(ctx, keeper, wire.PurposeRenewal, streamTimeout, func(conn net.Conn) error {
		err := wire.WriteFrame(conn, wire.FrameRenewal, request)
		if err == nil {
			_, answer, err = wire.ReadFrame(conn, wire.FrameRenewalReply)
		}
		if err != nil {
			return fmt.Errorf("asking %s for a certificate: %w", keeper.Name, err)
		}
		return nil
	})
	return answer, err
}

// serveRenewal reads one request for a certificate and sends the answer of renew.
func serveRenewal(conn *tls.Conn, renew func(request []byte) (answer []byte, err error)) error {
	_, request, err := wire.ReadFrame(conn, wire.FrameRenewal) // the caller has set the deadline
	if err != nil {
		return fmt.Errorf("reading a request for a certificate: %w", err)
	}
	return answerRenewal(conn, request, renew)
}

func answerRenewal(conn *tls.Conn, request []byte, renew func(request []byte) (answer []byte, err error)) error {
	if renew == nil {
		return wire.WriteRefusal(conn, wire.RefusedUnknown)
	}
	answer, err := renew(request)
	if err != nil {
		return errors.Join(err, wire.WriteRefusal(conn, wire.RefusedBusy))
	}
	return wire.WriteFrame(conn, wire.FrameRenewalReply, answer)
}
