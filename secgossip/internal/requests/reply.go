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

// Replies to queries that are longer than a datagram come by a stream of their own:
// after the sync the dialler sends the one reply, and the listener says that it took
// it, or refuses.
//
// maxReplies of them are read at once, 1 MiB each, and few from one member: it has at most
// an answer to each of some queries. A member that is refused tries again.
const (
	maxReplies       = 16
	repliesPerMember = 4
)

// ErrNotTaken says that the node that collects replies did not take one, perhaps
// because too many came at once.
var ErrNotTaken = errors.New("reply was not taken")

// SendReply brings one signed reply to a member by stream. It takes frameTimeout at
// most.
func (d *Service) SendReply(ctx context.Context, to *guard.Peer, raw []byte) error {
	return d.config.Transport.Visit(ctx, to, wire.PurposeReply, frameTimeout, func(conn net.Conn) error {
		// A listener that has no place for it does not read it, and closes.
		err := wire.WriteFrame(conn, wire.FrameReply, raw)
		if err == nil {
			_, _, err = wire.ReadFrame(conn, wire.FrameTaken)
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrNotTaken, err)
		}
		return nil
	})
}

// serveReply takes one reply from a member. It may hold a megabyte of ours only while
// it has a place.
func (d *Service) serveReply(conn net.Conn, member *guard.Peer) error {
	if !d.replies.Take(member.Name) {
		return wire.WriteRefusal(conn, wire.RefusedBusy)
	}
	defer d.replies.GiveBack(member.Name)
	if err := conn.SetDeadline(time.Now().Add(frameTimeout)); err != nil {
		return err
	}
	_, raw, err := wire.ReadFrame(conn, wire.FrameReply)
	if err != nil {
		return fmt.Errorf("reading a reply: %w", err)
	}
	if err := d.config.Reply(member, raw); err != nil {
		return errors.Join(err, wire.WriteRefusal(conn, wire.RefusedBusy))
	}
	return wire.WriteFrame(conn, wire.FrameTaken, nil)
}
