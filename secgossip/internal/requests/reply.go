package requests

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// A query reply that does not fit a packet is sent over a separate stream. After the sync, the dialer sends
// one reply, and the listener acknowledges or refuses it.
//
// A node reads at most maxConcurrentReplies replies at once, because each needs up to 1 MiB of memory. repliesPerMember
// is small, because a member answers only a few queries at a time. A refused member retries.
const (
	maxConcurrentReplies = 16
	repliesPerMember     = 4
)

// replyDialGrace is the time after which a pending dial counts as failed, so that the node offers its reply in packets.
// A dial to a host behind NAT would fail only after the query, which takes 3 seconds in a small cluster.
const replyDialGrace = 1500 * time.Millisecond

// ErrNotTaken is returned if the querying node did not accept a reply, for example because it is busy.
var ErrNotTaken = errors.New("reply was not accepted")

// SendReply sends one signed reply to a member over a stream. It takes at most frameTimeout.
func (s *Service) SendReply(ctx context.Context, to *guard.Peer, raw []byte) error {
	overdue := time.AfterFunc(replyDialGrace, func() { s.config.Transport.RecordDialFailure(to.Name) })
	defer overdue.Stop()
	return s.config.Transport.WithStream(ctx, to, wire.PurposeReply, frameTimeout, func(conn net.Conn) error {
		overdue.Stop()
		// A listener without a free slot closes the stream without reading, so the write can fail.
		err := wire.WriteFrame(conn, wire.FrameReply, raw)
		if err == nil {
			_, _, err = wire.ReadFrame(conn, wire.FrameReplyAck)
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrNotTaken, err)
		}
		return nil
	})
}

// serveReply receives one reply from a member. It reads the reply only after taking a slot, to limit memory.
func (s *Service) serveReply(conn net.Conn, member *guard.Peer) error {
	if !s.replies.Take(member.Name) {
		return wire.WriteRefusal(conn, wire.RefusedBusy)
	}
	defer s.replies.GiveBack(member.Name)
	if err := conn.SetDeadline(time.Now().Add(frameTimeout)); err != nil {
		return err
	}
	_, raw, err := wire.ReadFrame(conn, wire.FrameReply)
	if err != nil {
		return fmt.Errorf("reading a reply: %w", err)
	}
	if err := s.config.Source.ReceiveReply(member, raw); err != nil {
		return errors.Join(err, wire.WriteRefusal(conn, wire.RefusedBusy))
	}
	return wire.WriteFrame(conn, wire.FrameReplyAck, nil)
}
