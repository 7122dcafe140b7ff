package secgossip

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/internal/pace"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// notices holds the calls that the observer has yet to receive. Member events and epoch events have a queue of their own, so
// that a flood of user events can neither delay nor drop them.
type notices struct {
	logger     *slog.Logger
	events     chan func() // user events, which wait for room, and queries
	changes    chan func() // member events and epoch events
	dropped    atomic.Uint64
	lastLogged atomic.Int64 // when a dropped call was last logged, in seconds since 1970
}

const (
	// maxEventNotices is the maximum number of user events and queries that wait for the observer.
	maxEventNotices = 4096

	// maxChangeNotices is the maximum number of member events and epoch events that wait: two for each member of the largest cluster.
	maxChangeNotices = 2 * wire.MaxRecords

	// noticeLogInterval is the minimum time between two log messages about dropped calls.
	noticeLogInterval = time.Minute
)

func newNotices(logger *slog.Logger) *notices {
	return &notices{logger: logger, events: make(chan func(), maxEventNotices), changes: make(chan func(), maxChangeNotices)}
}

// addChange queues a call about a member or an epoch. It never waits, because membership must not wait for the observer.
func (n *notices) addChange(f func()) { n.add(n.changes, f) }

// addQuery queues a call about a query, behind the user events that came before the query. It never waits.
func (n *notices) addQuery(f func()) { n.add(n.events, f) }

// add drops, counts and logs a call if its queue is full.
func (n *notices) add(queue chan<- func(), f func()) {
	select {
	case queue <- f:
		return
	default:
	}
	n.dropped.Add(1)
	now, before := time.Now().Unix(), n.lastLogged.Load()
	if now-before >= int64(noticeLogInterval/time.Second) && n.lastLogged.CompareAndSwap(before, now) {
		n.logger.Error("handlers and streams miss member events or queries: they are too slow", slog.Uint64("count", n.dropped.Load()))
	}
}

// run calls the observer until ctx ends.
func (n *notices) run(ctx context.Context) {
	streams := pace.Of(n.events)
	for {
		select {
		case <-ctx.Done():
			return
		case f := <-n.changes:
			f()
		case f := <-n.events:
			streams.Wait(ctx)
			f()
			for range len(n.events) {
				n.runChanges()
				(<-n.events)()
			}
		}
	}
}

// runChanges calls the observer for all member events and epoch events that wait.
func (n *notices) runChanges() {
	for range len(n.changes) {
		(<-n.changes)()
	}
}

// runRemaining calls the observer for everything that was queued before the end, because an accepted event does not come again.
func (n *notices) runRemaining() {
	n.runChanges()
	for range len(n.events) {
		(<-n.events)()
	}
}
