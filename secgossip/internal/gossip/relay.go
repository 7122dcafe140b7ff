package gossip

import (
	"cmp"
	"context"
	"math/bits"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/pace"
	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Relay sends events to all members by trees. All members know their order by name, and the number of an event
// turns that order. So each member knows to which others it passes an event on, and nearly every member gets as
// many copies as there are trees. Repair brings what is lost on all of these ways.
type Relay struct {
	self    pki.Name
	members PeerLister
	wake    chan struct{} // holds a token when an event was queued

	mu         sync.Mutex
	lossyUntil time.Time                // until then events need more trees
	queues     map[*guard.Peer][][]byte // the events that wait for each member, each as a batch
}

// PeerLister are the live members other than this node.
type PeerLister interface {
	// Peers returns them by name. The caller must not change them.
	Peers() []*guard.Peer
}

const (
	// fanout is to how many members a node sends an event in one tree: three steps reach 4,096.
	fanout = 16

	// trees is how many trees an event takes. With one datagram in a hundred lost, two leave out a member once
	// in 5,000 times.
	trees = 2

	// lossyTrees is how many it takes for lossyTime after an event had to be brought: with three datagrams in ten
	// lost, one member in a thousand is left out.
	lossyTrees = 8
	lossyTime  = time.Minute

	// relayPackets is how many packets go to all members together in one round: 16,000 in a second.
	relayPackets = 32
)

// NewRelay returns the relay of a node.
func NewRelay(self pki.Name, members PeerLister) *Relay {
	return &Relay{self: self, members: members, wake: make(chan struct{}, 1), queues: make(map[*guard.Peer][][]byte)}
}

// Event is one that a node passes on.
type Event struct {
	Raw    []byte   // behind its mark
	Number uint32   // in that
	Origin pki.Name // who has marked it
	From   pki.Name // who has sent it to this node; empty if a client did
}

// Add queues an event for the members to which this node sends it. Hurry sends what is queued.
func (r *Relay) Add(event Event) {
	batch, err := wire.BatchEvents.Append(nil, [][]byte{event.Raw})
	if err != nil {
		panic("internal error: an event larger than its limit: " + err.Error())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	count := trees
	switch {
	case r.maxQueueLenLocked() > burstThreshold: // who lacks one of many notices that at once
		count = 1
	case time.Now().Before(r.lossyUntil):
		count = lossyTrees
	}
	for _, to := range r.nextInTrees(event, count) {
		line := append(r.queues[to], batch)
		r.queues[to] = line[max(0, len(line)-MaxQueued):]
	}
}

// Flush sends now what is queued.
func (r *Relay) Flush() {
	select {
	case r.wake <- struct{}{}:
	default: // one token is enough for several events
	}
}

// ReportLoss notes that an event had to be brought: to this node, or to another by this one.
func (r *Relay) ReportLoss() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lossyUntil = time.Now().Add(lossyTime)
}

// IsLossy reports whether that was of late.
func (r *Relay) IsLossy() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Now().Before(r.lossyUntil)
}

// Len returns how many events wait for the member for which most do.
func (r *Relay) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.maxQueueLenLocked()
}

func (r *Relay) maxQueueLenLocked() (most int) {
	for _, line := range r.queues {
		most = max(most, len(line))
	}
	return most
}

// nextInTrees returns to whom this node sends an event in the first trees.
func (r *Relay) nextInTrees(event Event, trees int) (to []*guard.Peer) {
	peers := r.members.Peers()
	find := func(name pki.Name) (int, bool) {
		return slices.BinarySearchFunc(peers, name, func(p *guard.Peer, name pki.Name) int { return cmp.Compare(p.Name, name) })
	}
	// The order is that of all members, this node included, and begins behind the origin.
	all, others := len(peers)+1, len(peers)+1
	self, _ := find(r.self)
	first, isLive := find(event.Origin)
	if event.Origin > r.self {
		first++
	}
	if isLive || event.Origin == r.self {
		first, others = first+1, all-1
	}
	width := min(fanout, (others+1)/2)
	for tree := range min(trees, others) {
		// Halves, quarters and eighths: no two trees have the same members near their root.
		turn := (int(event.Number%uint32(others)) + others*int(bits.Reverse8(uint8(tree)))>>8) % others
		place := 0
		if event.Origin != r.self {
			place = 1 + ((self-first+all)%all+turn)%others
		}
		for child := place*width + 1; child <= min((place+1)*width, others); child++ {
			i := (first + (child-1-turn+others)%others) % all
			switch {
			case i == self:
				continue
			case i > self:
				i--
			}
			if peer := peers[i]; peer.Name != event.From && !slices.Contains(to, peer) {
				to = append(to, peer)
			}
		}
	}
	return to
}

// Run sends what is queued until ctx ends.
func (r *Relay) Run(ctx context.Context, transport Transport) {
	streams := pace.Of(r.wake)
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
			streams.Wait(ctx)
		}
		for r.sendRound(transport) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(BurstPause):
			}
		}
	}
}

// packet is one that a round sends.
type packet struct {
	to      *guard.Peer
	payload []byte
}

// sendRound sends some packets to each member, and reports whether more is left.
func (r *Relay) sendRound(transport Transport) (left bool) {
	var out []packet
	r.mu.Lock()
	for to, line := range r.queues { // in random order
		for count := 0; len(line) > 0 && count < packetsPerRound && len(out) < relayPackets; count++ {
			var payload []byte // batches joined are a batch again
			for len(line) > 0 && len(payload)+len(line[0]) <= wire.MaxPayload {
				payload, line = append(payload, line[0]...), line[1:]
			}
			out = append(out, packet{to, payload})
		}
		if r.queues[to] = line; len(line) == 0 {
			delete(r.queues, to)
		}
	}
	left = len(r.queues) > 0
	r.mu.Unlock()
	for _, p := range out {
		_ = transport.Send(p.to, wire.PacketEvents, p.payload) // one that has just joined, and has no keys yet, is brought them
	}
	return left
}
