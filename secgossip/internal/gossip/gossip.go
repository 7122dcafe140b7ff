// Package gossip spreads signed items. A Spreader sends each to a few random members, who pass it on, a bounded number
// of times. A Relay sends events, which members fetch if they lack them: a tenth of the copies is enough there. Both
// have packets of their own, so that a flood takes no room from membership.
package gossip

import (
	"context"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/pace"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Config is what a Spreader needs of its node.
type Config struct {
	Interval   time.Duration // between two rounds
	Fanout     int           // members that a round goes to
	Retransmit int           // memberlist's factor for its own news
}

// Members are the live members of the cluster.
type Members interface {
	// Count returns how many there are, this node included.
	Count() int
	// Random returns up to so many others in random order.
	Random(count int) []*guard.Peer
}

// Transport sends packets to members.
type Transport interface {
	Send(to *guard.Peer, kind wire.PacketType, payload []byte) error
}

// Spreader sends what its queues hold.
type Spreader struct {
	config Config
	queues []*Queue
	wake   chan struct{} // holds a token when something new was queued

	members   Members // of Run
	transport Transport
}

const (
	// With more than burst items in a queue, or one that nobody has got yet, a round follows the
	// other after BurstPause.
	burstThreshold = 16

	// BurstPause is the time between two rounds while many items wait.
	BurstPause = 2 * time.Millisecond

	// packetsPerRound is how many packets of a queue a member gets in one round: 2,000 in a second,
	// or 19 Mbit/s. The kernel of a small host has room for ninety until they are read, and
	// there is room left on the way for membership.
	packetsPerRound = 4
)

// New returns a Spreader without queues.
func New(config Config) *Spreader {
	return &Spreader{config: config, wake: make(chan struct{}, 1)}
}

// Fallback is how members get an item that gossip did not bring them.
type Fallback int

const (
	NoFallback   Fallback = iota // not soon: the item is sent until all should have it
	SentDirectly                 // its maker tells each member: it is passed on in one round
)

// Queue adds a queue, which is sent after those that are there.
func (s *Spreader) Queue(kind wire.PacketType, fallback Fallback) *Queue {
	q := &Queue{spreader: s, kind: kind, batch: kind.Batch(), fallback: fallback}
	s.queues = append(s.queues, q)
	return q
}

// Run sends what is queued until ctx ends: at once when something new came in, and at
// every interval while something is left.
func (s *Spreader) Run(ctx context.Context, members Members, transport Transport) {
	s.members, s.transport = members, transport
	streams := pace.Of(s.wake)
	var tick <-chan time.Time // nil: nothing is left
	for {
		if tick == nil && s.maxQueueLen() > 0 {
			tick = time.After(s.config.Interval)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick:
			tick = nil
			for _, q := range s.queues {
				q.resetRecipients()
			}
		case <-s.wake:
			streams.Wait(ctx)
			select {
			case <-s.wake: // what it was for goes with this round
			default:
			}
		}
		for s.sendRound() && slices.ContainsFunc(s.queues, (*Queue).isUrgent) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(BurstPause):
			}
		}
	}
}

func (s *Spreader) maxQueueLen() (most int) {
	for _, q := range s.queues {
		most = max(most, q.Len())
	}
	return most
}

// sendRound sends what is queued to a few members. It reports whether there was anything to send.
func (s *Spreader) sendRound() (sent bool) {
	if s.maxQueueLen() == 0 { // nearly always, and then nobody need be picked
		return false
	}
	others, peers := s.members.Count()-1, s.members.Random(s.config.Fanout)
	for _, q := range s.queues {
		q.beginRound(others)
	}
	for _, peer := range peers {
		for _, q := range s.queues {
			if !peer.Record.Version().CanRead(q.kind) {
				continue
			}
			for range packetsPerRound {
				payload, items := q.nextPayload(peer.Name)
				if payload == nil {
					break
				}
				if s.transport.Send(peer, q.kind, payload) != nil { // nor would the next packet get there
					q.requeue(items, peer.Name)
					break
				}
				sent = true
			}
		}
	}
	return sent
}
