package requests

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Payloads of events that no datagram holds are pulled by streams of their own: after
// the sync the dialler sends a digest, and the listener that payload, or a refusal.
//
// maxPayloads of them are sent at once, 1 MiB of memory each, and few to one member, which
// then sees one more than it pulls. A member that is refused tries another, or later.
const (
	maxPayloads       = 8
	payloadsPerMember = 2

	// payloadTimeout bounds a pull from the dialling to the last byte, and so how long
	// a slow one holds a place: 1 MiB comes at 280 kbit/s.
	payloadTimeout = 30 * time.Second
)

var errPayloadMismatch = errors.New("it is another payload")

// Pull fetches the payload of this digest and size from a member. It takes
// payloadTimeout at most, and no more memory than twice size. A wire.Refusal says that the
// member has no such payload, or no place.
func (d *Service) Pull(ctx context.Context, from *guard.Peer, digest [32]byte, size int) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, payloadTimeout)
	defer cancel()
	type result struct {
		payload []byte
		err     error
	}
	dialled, pulled := make(chan struct{}), make(chan result, 1)
	if !d.config.Transport.Background(func(context.Context) {
		payload, err := d.pullByStream(ctx, from, digest, size, func() { close(dialled) })
		pulled <- result{payload, err}
	}) {
		return nil, net.ErrClosed
	}
	patience := dialGrace
	if !d.config.Transport.Dials(from) {
		patience = 0
	}
	if from.Record.Version().Understands(wire.Parts) {
		select {
		case <-dialled:
		case <-ctx.Done():
		case <-time.After(patience):
			payload, err := d.pullParts(ctx, from, digest, size)
			select {
			case <-dialled:
			default:
				if len(pulled) == 0 { // it is still being dialled
					d.config.Transport.NoteUndialled(from.Name)
					cancel() // others may have the payload, and are asked next
				}
			}
			if err == nil {
				return payload, nil
			}
		}
	}
	got := <-pulled
	return got.payload, got.err
}

// pullByStream calls dialled once the stream is open.
func (d *Service) pullByStream(ctx context.Context, from *guard.Peer, digest [32]byte, size int, dialled func()) (payload []byte, err error) {
	err = d.config.Transport.Visit(ctx, from, wire.PurposePayload, payloadTimeout, func(conn net.Conn) error {
		dialled()
		if err := wire.WriteFrame(conn, wire.FramePayloadRequest, digest[:]); err != nil {
			return err
		}
		_, body, err := wire.ReadFrameUpTo(conn, size, wire.FramePayload)
		if err != nil {
			return fmt.Errorf("reading a payload: %w", err)
		}
		if len(body) != size || sha256.Sum256(body) != digest {
			return errPayloadMismatch
		}
		payload = body
		return nil
	})
	return payload, err
}

// servePayload sends one payload to a member. It may hold a megabyte of ours only while
// it has a place.
func (d *Service) servePayload(conn net.Conn, member *guard.Peer) error {
	_, request, err := wire.ReadFrame(conn, wire.FramePayloadRequest) // by the deadline of the sync
	if err != nil {
		return fmt.Errorf("reading a request for a payload: %w", err)
	}
	if len(request) != wire.PayloadRequestSize {
		return wire.WriteRefusal(conn, wire.RefusedMalformed)
	}
	if !d.payloads.Take(member.Name) {
		return wire.WriteRefusal(conn, wire.RefusedBusy)
	}
	defer d.payloads.GiveBack(member.Name)
	if err := conn.SetDeadline(time.Now().Add(payloadTimeout)); err != nil {
		return err
	}
	payload := d.config.Payload([32]byte(request))
	if payload == nil {
		return wire.WriteRefusal(conn, wire.RefusedUnknown)
	}
	return wire.WriteFrame(conn, wire.FramePayload, payload)
}
