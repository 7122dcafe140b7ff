package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/limit/retry"
	"github.com/secgossip/secgossip/internal/rpc"
)

// A watch pauses for firstReconnectPause after an error. The pause doubles up to maxReconnectPause.
const (
	firstReconnectPause = 250 * time.Millisecond
	maxReconnectPause   = 5 * time.Second
)

// errLoopEnded is returned inside a watch if the caller's loop has ended.
var errLoopEnded = errors.New("the loop has ended")

// WatchEvents yields each record that matches any of the filters, such as "user", "user:deploy" or "member-failed".
// Without filters, it yields all records. [secgossipv1.StreamEventsRequest] lists the filters. The agent reports only
// the events and queries that select its own host. WatchEvents needs the grant monitor.
//
// WatchEvents continues after a restart of the agent, a change to another agent and a renewal. It replays nothing, so
// records may be missing before and after each error. It yields an error with a nil record for each interruption, for
// each failed attempt to reconnect, and for records that the agent has dropped because the loop was too slow. After a
// change to another agent, an event may appear twice with the same id.
//
// The sequence ends with ctx. It also ends after ErrClosed, a missing grant or an invalid filter.
func (c *Client) WatchEvents(ctx context.Context, filters ...string) iter.Seq2[*secgossipv1.EventRecord, error] {
	return func(yield func(*secgossipv1.EventRecord, error) bool) {
		yieldError := func(err error) bool { return yield(nil, err) }
		c.watch(ctx, filters, yieldError, func(batch *secgossipv1.StreamEventsResponse) error {
			count := batch.GetDropped()
			if count > 0 && !yieldError(fmt.Errorf("%d records were lost because they were not read in time", count)) {
				return errLoopEnded
			}
			for _, record := range batch.GetRecords() {
				if ctx.Err() != nil || !yield(record, nil) {
					return errLoopEnded
				}
			}
			return nil
		})
	}
}

// watch passes each response of StreamEvents to onBatch. If the stream or onBatch fails, watch passes the error to
// yieldError, and opens the stream again. It returns after errLoopEnded or a permanent error, or if ctx ends.
func (c *Client) watch(ctx context.Context, filters []string, yieldError func(error) bool,
	onBatch func(*secgossipv1.StreamEventsResponse) error,
) {
	for pause := firstReconnectPause; ; pause = min(2*pause, maxReconnectPause) {
		err := c.readStream(ctx, filters, func(batch *secgossipv1.StreamEventsResponse) error {
			if err := onBatch(batch); err != nil {
				return err
			}
			pause = firstReconnectPause
			return nil
		})
		if errors.Is(err, errLoopEnded) || ctx.Err() != nil {
			return
		}
		err = c.replaceErrorIfClosed(err)
		if !yieldError(err) || isPermanent(err) || !retry.Sleep(ctx, pause) {
			return
		}
	}
}

// readStream opens a stream, and passes its responses to onBatch until the first error. The first response is empty.
func (c *Client) readStream(
	ctx context.Context, filters []string, onBatch func(*secgossipv1.StreamEventsResponse) error,
) error {
	request := &secgossipv1.StreamEventsRequest{Filters: filters}
	// The agent cannot read such a request, so its error would not show that a filter is invalid.
	encoded, err := proto.Marshal(request)
	if err != nil {
		return connect.NewError(connect.CodeInvalidArgument, "a filter is not valid UTF-8")
	}
	if len(encoded) > rpc.MaxRequest {
		return connect.Errorf(connect.CodeInvalidArgument,
			"the filters are too long; the limit for a request is %d bytes", rpc.MaxRequest)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.StreamEvents(ctx, request)
	if err != nil {
		return err
	}
	defer stream.Close()
	for {
		batch, err := stream.Receive()
		if err != nil {
			return replaceErrorIfStopped(err, "further events arrived")
		}
		if err := onBatch(batch); err != nil {
			return err
		}
	}
}

// isPermanent reports whether a call would fail in the same way on a new connection.
func isPermanent(err error) bool {
	code := connect.CodeOf(err)
	return errors.Is(err, ErrClosed) || code == connect.CodePermissionDenied || code == connect.CodeInvalidArgument
}
