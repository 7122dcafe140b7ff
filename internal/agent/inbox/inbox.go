// Package inbox carries events from the gossip node to the runner, the process that runs the handlers. It belongs to
// the network process, and decides nothing about a job.
//
// An [Inbox] sends each event to the runner, and lets the node forget the event when the runner has released it.
// Meanwhile it answers the clients that wait for the event. [MemberCoalescer] and [EventCoalescer] merge bursts.
package inbox

import (
	"sync/atomic"
	"time"

	secgossipv1 "github.com/secgossip/secgossip/api/secgossip/v1"
	"github.com/secgossip/secgossip/internal/agent/link"
	"github.com/secgossip/secgossip/secgossip"
)

// Time limits for the calls to the runner.
const (
	stateTimeout   = 2 * time.Second // an answer usually takes less than a millisecond
	journalTimeout = 8 * time.Second // to sync the records of runs on a slow disk
)

// Runner holds the calls to the runner that the inbox shares with the rest of the network process.
type Runner interface {
	// SendNewTrust sends the issuers and revocations that the runner needs to verify the next message.
	SendNewTrust() error
	// ReadReport returns the runner's answer to a query about runs. The runner verifies the query itself.
	ReadReport(q secgossip.Query, asked *secgossipv1.RunQuestion) (*secgossipv1.RunReport, error)
	// ListValueStates returns the state of the handlers for each value, without the history of their runs.
	ListValueStates() ([]*secgossipv1.ValueProgress, error)
}

// Inbox holds the events that the node has accepted and the runner has not released. It implements secgossip.Inbox.
type Inbox struct {
	link   *link.Link
	runner Runner
	filter atomic.Pointer[link.EventFilter]

	acceptedEvents acceptedEvents
	pendingEvents  pendingEvents
	heldOutcomes   *Holder       // answers that wait for the handlers of an event
	heldValues     *Holder       // answers that wait for the handlers of a value
	droppedQueries atomic.Uint64 // queries that were lost because the runner was too slow
}

// New returns an inbox for the runner at the other end of l. It forwards all events until SetFilter is called.
func New(l *link.Link, runner Runner) *Inbox {
	in := &Inbox{link: l, runner: runner, heldOutcomes: NewHolder(), heldValues: NewHolder()}
	in.pendingEvents.keys = make(map[uint64][][16]byte)
	in.filter.Store(&link.EventFilter{All: true})
	return in
}

// SetFilter sets the names of the events that have a handler.
func (in *Inbox) SetFilter(filter *link.EventFilter) { in.filter.Store(filter) }

// DroppedQueries returns the number of queries that were lost because the runner was too slow.
func (in *Inbox) DroppedQueries() uint64 { return in.droppedQueries.Load() }
