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

// A node that was away gets what it missed from the log of a member, by a stream of its own: after the sync
// it sends a request, and the member every event that it lacks. Protocol 7.12.
const (
	// maxHistories is how many logs are read at once for members. Each takes a file of 4 MiB of memory.
	maxHistories = 4

	// historyTimeout bounds a history: 1,000 events a second for as long as events live by default are
	// verified in two minutes. Each frame has frameTimeout.
	historyTimeout = 5 * time.Minute
)

// History has take called with all events of a member's log that a request is for, in the order in which the
// member accepted them, and ends when take returns an error. The member must understand wire.History.
func (d *Service) History(ctx context.Context, from *guard.Peer, request wire.HistoryRequest, take func(items [][]byte, expired bool) error) error {
	body, err := request.Append(nil)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	return d.config.Transport.Visit(ctx, from, wire.PurposeHistory, historyTimeout, func(conn net.Conn) error {
		err := wire.WriteFrame(conn, wire.FrameHistoryRequest, body)
		for err == nil {
			var items [][]byte
			var kind wire.FrameType
			if err = extendDeadline(ctx, conn); err != nil {
				return err
			}
			if kind, items, err = readHistory(conn); err == nil && len(items) == 0 {
				return nil
			}
			if err == nil {
				err = take(items, kind == wire.FrameExpired)
			}
		}
		return fmt.Errorf("events from the log of %s: %w", from.Name, err)
	})
}

func readHistory(conn net.Conn) (kind wire.FrameType, items [][]byte, err error) {
	kind, body, err := wire.ReadFrame(conn, wire.FrameRepair, wire.FrameExpired)
	if err != nil {
		return 0, nil, err
	}
	items, err = wire.BatchRepair.Parse(body)
	return kind, items, err
}

// extendDeadline gives the next frame its time. ctx has a deadline.
func extendDeadline(ctx context.Context, conn net.Conn) error {
	end, _ := ctx.Deadline()
	if next := time.Now().Add(frameTimeout); next.Before(end) {
		end = next
	}
	if err := conn.SetDeadline(end); err != nil {
		return err
	}
	return ctx.Err() // what ends with it may have set an earlier deadline just before
}

// serveHistory sends a member what it asks for.
func (d *Service) serveHistory(conn net.Conn, member *guard.Peer) error {
	_, body, err := wire.ReadFrame(conn, wire.FrameHistoryRequest) // by the deadline of the sync
	if err != nil {
		return fmt.Errorf("reading a request for history: %w", err)
	}
	request, err := wire.ParseHistoryRequest(body)
	if err != nil {
		return errors.Join(err, wire.WriteRefusal(conn, wire.RefusedMalformed))
	}
	// Threat C10: one member has one log read at a time, and leaves places for others.
	if !d.histories.Take(member.Name) {
		return wire.WriteRefusal(conn, wire.RefusedBusy)
	}
	defer d.histories.GiveBack(member.Name)
	ctx, cancel := context.WithTimeout(context.Background(), historyTimeout) // the stream ends with the node
	defer cancel()
	send := func(items [][]byte, expired bool) error {
		kind := wire.FrameRepair
		if expired {
			kind = wire.FrameExpired
		}
		body, err := wire.BatchRepair.Append(nil, items)
		if err == nil {
			err = extendDeadline(ctx, conn)
		}
		if err != nil {
			return err
		}
		return wire.WriteFrame(conn, kind, body)
	}
	if err := d.config.Events.History(request, send); err != nil {
		return err
	}
	return send(nil, false)
}
