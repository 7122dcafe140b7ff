package transport

import (
	"context"
	"fmt"
	"net"

	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// The part of a sync that is about events: tallies both ways, then what the other
// side lacks. It adds no round trip: tallies go with the acks.

// maxPiggybackBytes is how many bytes of events go with a sync for something else, which waits
// behind them: as many as one tally is answered with by packets. A node that lacks more
// opens a stream for that.
const maxPiggybackBytes = 32 << 10

// Repair has us and a member bring each other the events that one of us lacks. It takes
// streamTimeout at most.
func (t *Transport) Repair(ctx context.Context, with *guard.Peer) error {
	return t.WithStream(ctx, with, wire.PurposeRepair, streamTimeout, func(net.Conn) error { return nil }) // the sync is all
}

// sendSummary tells what we have, if streams of this purpose repair, and returns it.
func (t *Transport) sendSummary(conn net.Conn, purpose wire.Purpose) (wire.Summary, error) {
	if !purpose.IncludesRepair() {
		return wire.Summary{}, nil
	}
	summary := t.config.Events.Summary()
	body, err := summary.AppendFull(nil)
	if err != nil {
		return wire.Summary{}, err
	}
	return summary, wire.WriteFrame(conn, wire.FrameSummary, body)
}

func (t *Transport) readSummary(conn net.Conn) (wire.Summary, error) {
	_, body, err := wire.ReadFrame(conn, wire.FrameSummary)
	if err != nil {
		return wire.Summary{}, fmt.Errorf("reading a tally: %w", err)
	}
	return wire.ParseFullSummary(body)
}

func (t *Transport) sendRepair(conn net.Conn, purpose wire.Purpose, theirs wire.Summary) error {
	most := maxPiggybackBytes
	if purpose == wire.PurposeRepair {
		most = wire.MaxRepair
	}
	items := t.config.Events.EventsMissingFrom(theirs, most)
	body, err := wire.BatchRepair.Append(nil, items)
	if err != nil {
		return err
	}
	return wire.WriteFrame(conn, wire.FrameRepair, body)
}

func (t *Transport) readRepair(conn net.Conn) ([][]byte, error) {
	_, body, err := wire.ReadFrame(conn, wire.FrameRepair)
	if err != nil {
		return nil, fmt.Errorf("reading events: %w", err)
	}
	return wire.BatchRepair.Parse(body)
}
