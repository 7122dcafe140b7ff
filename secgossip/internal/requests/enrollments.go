package requests

import (
	"context"
	"fmt"
	"net"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// A keeper fetches the enrollment list of another keeper over a separate stream. Protocol 7.13.

// AskEnrollments returns the enrollment list of another keeper. The result is empty if that list has the
// given digest.
func (s *Service) AskEnrollments(ctx context.Context, keeper *guard.Peer, digest [32]byte) (list []byte, err error) {
	err = s.config.Transport.WithStream(ctx, keeper, wire.PurposeEnrollments, frameTimeout, func(conn net.Conn) error {
		err := wire.WriteFrame(conn, wire.FrameEnrollmentsRequest, digest[:])
		if err == nil {
			_, list, err = wire.ReadFrame(conn, wire.FrameEnrollments)
		}
		if err != nil {
			return fmt.Errorf("fetching the enrollment list of %s: %w", keeper.Name, err)
		}
		return nil
	})
	return list, err
}

// serveEnrollments sends the enrollment list to a keeper. It refuses all other members.
func (s *Service) serveEnrollments(conn net.Conn, member *guard.Peer) error {
	_, digest, err := wire.ReadFrame(conn, wire.FrameEnrollmentsRequest)
	if err != nil {
		return err
	}
	isAllowed := s.config.Source.HasEnrollments() && s.config.Roster.IsKeeper(member)
	if !isAllowed || len(digest) != wire.EnrollmentsRequestSize {
		return wire.WriteRefusal(conn, wire.RefusedUnknown)
	}
	list, err := s.config.Source.Enrollments([wire.EnrollmentsRequestSize]byte(digest))
	if err != nil {
		return wire.WriteRefusal(conn, wire.RefusedBusy)
	}
	return wire.WriteFrame(conn, wire.FrameEnrollments, list)
}
