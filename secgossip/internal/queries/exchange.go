// Package queries brings each query to every node and the replies back to the client.
//
// A query comes from a client (Ask) or from a member (Receive). It is verified, put into
// the journal and spread further. The nodes that it is for reply (Answer, NoAnswer) to the
// node that took it from the client, and send each reply again until that node confirms it.
package queries

import (
	"context"
	"crypto"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/secgossip/secgossip/internal/slots"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/gossip"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Exchange takes in queries from clients and members, passes them on, replies to them, and
// collects the replies for the clients of its node.
type Exchange struct {
	config    Config
	logger    *slog.Logger
	journal   *persist.Journal // which events share
	transport Transport

	incoming *slots.Queue[pki.Name, packet] // to verify
	verified slots.Seen                     // queries that need not be looked at again
	wake     chan struct{}                  // holds a token when tend has something new to look after

	mu            sync.Mutex
	accepted      map[ID]*acceptedQuery  // to reply to, or to pass replies on for
	clients       *slots.Quota[[32]byte] // who asked those
	asked         map[ID]*Asked          // by clients of this node
	pendingBytes  int                    // bytes of replies that clients have yet to read
	activeStreams int                    // long replies being sent

	counts  counts
	ctx     context.Context // ends with the node
	running *sync.WaitGroup
}

// Config is what an Exchange needs of its node.
type Config struct {
	Name    pki.Name
	Signing crypto.Signer
	Cluster pki.ClusterID
	Logger  *slog.Logger
	Now     func() time.Time
	Verify  func(raw []byte, now time.Time) (Query, error)
	Observe func(Query) // has the observer told of a query for this node; must not block

	Clocks         *persist.Clocks
	Gossip         *gossip.Queue
	GossipInterval time.Duration // between two rounds of gossip
	Roster         Roster
	Members        Members
}

// Roster knows the nodes by their signed records.
type Roster interface {
	// Get returns a node, nil if it is unknown.
	Get(name pki.Name) *guard.Peer
	// IsRevoked reports whether a node's identity was revoked.
	IsRevoked(peer *guard.Peer) bool
}

// Members is what is known of the other nodes.
type Members interface {
	// Count returns how many are alive, this node included.
	Count() int
	// Random returns up to so many live members in random order.
	Random(count int) []*guard.Peer
	// Understand reports whether every member understands a feature.
	Understand(wire.Feature) bool
	// OwnTags are the tags of this node.
	OwnTags() map[string]string
	// Targets returns the live members that a query is for and, of those that its client
	// named, the ones that are not alive; both ascending.
	Targets(named []string, isFor func(node string, tags map[string]string) bool) (live, absent []string, err error)
}

// Transport sends packets, and replies too long for one, to members.
type Transport interface {
	Send(to *guard.Peer, kind wire.PacketType, payload []byte) error
	SendReply(ctx context.Context, to *guard.Peer, raw []byte) error
	CanDial(p *guard.Peer) bool // whether a stream to it can probably be opened
}

// counts are the counters of an Exchange.
type counts struct {
	accepted atomic.Uint64
	refused  atomic.Uint64 // did not verify
	overflow atomic.Uint64 // dropped: too many at once, or the journal took no more

	repliesTaken   atomic.Uint64 // for clients of this node
	repliesRefused atomic.Uint64 // forged, or to a query that nobody here asked
	repliesLate    atomic.Uint64 // after the deadline of their query
	repliesRelayed atomic.Uint64 // passed on for others
}

// Counters returns what was counted, by the names of the metrics.
func (x *Exchange) Counters() map[string]uint64 {
	return map[string]uint64{
		"queries_accepted": x.counts.accepted.Load(),
		"queries_refused":  x.counts.refused.Load(),
		"queries_overflow": x.counts.overflow.Load(),
		"replies_taken":    x.counts.repliesTaken.Load(),
		"replies_refused":  x.counts.repliesRefused.Load(),
		"replies_late":     x.counts.repliesLate.Load(),
		"replies_relayed":  x.counts.repliesRelayed.Load(),
	}
}

// New returns an Exchange that takes in nothing yet.
func New(ctx context.Context, running *sync.WaitGroup, config Config) *Exchange {
	return &Exchange{
		config:   config,
		logger:   config.Logger,
		incoming: slots.NewQueue[pki.Name, packet](incomingQueueSize),
		wake:     make(chan struct{}, 1),
		accepted: make(map[ID]*acceptedQuery),
		clients:  slots.NewQuota[[32]byte](maxAccepted, maxAcceptedPerClient),
		asked:    make(map[ID]*Asked),
		ctx:      ctx,
		running:  running,
	}
}

// Start has queries taken in. It returns at once; what it started ends with the context.
func (x *Exchange) Start(journal *persist.Journal, transport Transport) {
	x.journal, x.transport = journal, transport
	x.running.Go(x.receiveLoop)
}

// Close returns when no more replies will be started by stream. The context must have ended;
// only then may the caller wait for what is running.
func (x *Exchange) Close() {
	// sendByStream looks at the context, and starts, with the lock held.
	x.mu.Lock()
	defer x.mu.Unlock()
}

// QueueLen returns how many queries are still to be passed on.
func (x *Exchange) QueueLen() int { return x.config.Gossip.Len() }

// Timeout is how long replies are waited for unless a client says otherwise.
func (x *Exchange) Timeout() time.Duration {
	return defaultTimeout(x.config.GossipInterval, x.config.Members.Count())
}

// defaultTimeout grows with the number of digits of the cluster's size, as in Serf: gossip takes longer.
func defaultTimeout(gossipInterval time.Duration, members int) time.Duration {
	digits := math.Ceil(math.Log10(float64(members + 1)))
	return gossipInterval * timeoutMult * time.Duration(max(1, digits))
}

// timeoutMult is Serf's.
const timeoutMult = 16

// wakeLoop has the loop tend to what was just added.
func (x *Exchange) wakeLoop() {
	select {
	case x.wake <- struct{}{}:
	default: // one token is enough for several
	}
}
