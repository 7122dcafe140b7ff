package gossip

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/guard"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// network implements Members and Transport, and records the packets that a Spreader sends.
type network struct {
	members int

	mu               sync.Mutex
	unreachableNodes map[pki.Name]bool // members for which Send fails
	sentTypes        []wire.PacketType
	eventCounts      map[pki.Name]int // number of events that each member has received
}

func (n *network) start(ctx context.Context) (events, queries *Queue) {
	s, events, queries := n.spreader()
	go s.Run(ctx, n, n)
	return events, queries
}

func (n *network) spreader() (s *Spreader, events, queries *Queue) {
	s = New(Config{Interval: time.Second, Fanout: 3, Retransmit: 4})
	queries = s.AddQueue(wire.PacketQueries, NoFallback)
	events = s.AddQueue(wire.PacketEvents, NoFallback)
	return s, events, queries
}

// Count implements Members.
func (n *network) Count() int { return n.members + 1 }

// RandomPeers implements Members.
func (n *network) RandomPeers(count int) []*guard.Peer {
	var peers []*guard.Peer
	for _, i := range rand.Perm(n.members)[:min(count, n.members)] {
		peers = append(peers, &guard.Peer{Name: pki.Name(fmt.Sprintf("web-%d", i))})
	}
	return peers
}

// Send implements Transport.
func (n *network) Send(to *guard.Peer, kind wire.PacketType, payload []byte) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.unreachableNodes[to.Name] {
		return errors.New("no keys")
	}
	n.sentTypes = append(n.sentTypes, kind)
	items, err := kind.Batch().Parse(payload)
	if kind == wire.PacketEvents {
		if n.eventCounts == nil {
			n.eventCounts = make(map[pki.Name]int)
		}
		n.eventCounts[to.Name] += len(items)
	}
	return err
}

// In a small cluster, a member should not receive each item eight times.
func TestMembersGetEventsOnceInABurstAndElseTwice(t *testing.T) {
	for _, test := range []struct{ events, least, most int }{
		{1, 4 * maxSendsPerMember, 4 * maxSendsPerMember},
		{burstThreshold, 4 * maxSendsPerMember * burstThreshold, 4 * maxSendsPerMember * burstThreshold},
		{10 * burstThreshold, 4 * 10 * burstThreshold, 4 * 11 * burstThreshold}, // the last items are below the burst threshold
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			n := &network{members: 4}
			s, events, _ := n.spreader()
			for i := range test.events {
				events.Spread(make([]byte, 100+i))
			}
			go s.Run(ctx, n, n)
			time.Sleep(time.Minute)
			n.mu.Lock()
			defer n.mu.Unlock()
			all := 0
			for i := range n.members {
				name := pki.Name(fmt.Sprintf("web-%d", i))
				all += n.eventCounts[name]
				if n.eventCounts[name] < test.events {
					t.Errorf("%d events: %s got %d", test.events, name, n.eventCounts[name])
				}
			}
			if all < test.least || all > test.most {
				t.Errorf("%d events were sent %d times, want %d to %d", test.events, all, test.least, test.most)
			}
		})
	}
}

func TestNewItemsGoAtOnceAndInOrderOfTheQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		n := &network{members: 1}
		s, events, queries := n.spreader()
		events.Spread([]byte("event"))
		queries.Spread([]byte("query"))
		go s.Run(ctx, n, n)
		synctest.Wait()
		n.mu.Lock()
		got := slices.Clone(n.sentTypes)
		n.mu.Unlock()
		if !slices.Equal(got, []wire.PacketType{wire.PacketQueries, wire.PacketEvents}) {
			t.Errorf("sent %v, want the query before the event", got)
		}
		synctest.Sleep(time.Minute)
		if events.Len()+queries.Len() > 0 {
			t.Error("items are sent without end")
		}
	})
}

func TestItemsBeyondOneRoundDoNotWaitForTheInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		n := &network{members: 1}
		s, events, _ := n.spreader()
		for range burstThreshold {
			events.Spread(make([]byte, wire.MaxPayload/2)) // one item per packet
		}
		go s.Run(ctx, n, n)
		synctest.Sleep(burstThreshold * BurstPause)
		n.mu.Lock()
		defer n.mu.Unlock()
		if got := n.eventCounts["web-0"]; got < burstThreshold {
			t.Errorf("%d of %d events were sent", got, burstThreshold)
		}
	})
}

func TestOnlyASingleItemExceedsTheForwardedSize(t *testing.T) {
	_, events, _ := (&network{members: 1}).spreader()
	for _, size := range []int{wire.MaxOriginEvent, 570, 570} {
		events.Spread(make([]byte, size))
	}
	events.beginRound(1)
	for _, want := range []int{wire.MaxPayload, 572, 572} {
		if payload, _ := events.nextPayload("web-0"); len(payload) != want {
			t.Errorf("got a packet of %d bytes, want %d", len(payload), want)
		}
	}
}

// A member that joins much later would reject the expired items.
func TestItemsLeaveTheQueueOfALoneNodeAtTheirDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, queries := new(network).start(ctx)
		queries.SpreadUntil(time.Now().Add(10*time.Second), []byte("query"))
		queries.Spread([]byte("removal"))
		for _, step := range []struct {
			after time.Duration
			want  int
		}{{9 * time.Second, 2}, {3 * time.Second, 1}} {
			time.Sleep(step.after)
			if got := queries.Len(); got != step.want {
				t.Errorf("%d items wait, want %d", got, step.want)
			}
		}
	})
}

// setReachable makes Send fail for all members except the named ones.
func (n *network) setReachable(names ...pki.Name) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unreachableNodes = make(map[pki.Name]bool)
	for i := range n.members {
		name := pki.Name(fmt.Sprintf("web-%d", i))
		n.unreachableNodes[name] = !slices.Contains(names, name)
	}
}

// A member that has just joined has no session keys yet. Failed sends to it must not make any member miss an
// item.
func TestItemsThatCannotBeSentAreSentLater(t *testing.T) {
	for _, first := range [][]pki.Name{nil, {"web-0"}, {"web-0", "web-1"}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			n := &network{members: 3}
			n.setReachable(first...)
			events, _ := n.start(ctx)
			for range 2 * burstThreshold {
				events.Spread(make([]byte, 200))
			}
			time.Sleep(500 * time.Millisecond)
			n.setReachable("web-0", "web-1", "web-2")
			time.Sleep(10 * time.Second)
			n.mu.Lock()
			defer n.mu.Unlock()
			for i := range n.members {
				if name := pki.Name(fmt.Sprintf("web-%d", i)); n.eventCounts[name] < 2*burstThreshold {
					t.Errorf("%q were reached first: %s got %d events of %d", first, name, n.eventCounts[name], 2*burstThreshold)
				}
			}
		})
	}
}

// A node that the cluster rejects never gets session keys, so all its sends fail.
func TestItemsThatCannotBeSentLeaveTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		n := &network{members: 3}
		n.setReachable()
		_, queries := n.start(ctx)
		queries.Spread([]byte("query"))
		time.Sleep(2 * time.Minute)
		if got := queries.Len(); got != 0 {
			t.Errorf("%d items wait, want none", got)
		}
	})
}

// Without the tested rule, each agent in a cluster of 100 would receive the statements of a rotation 24 times.
func TestDirectlySentItemsAreGossipedInOneRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		n := &network{members: 99}
		s, _, queries := n.spreader()
		epochs := s.AddQueue(wire.PacketEpochs, SentDirectly)
		go s.Run(ctx, n, n)
		epochs.Spread([]byte("statement"), []byte("credential"))
		queries.Spread([]byte("query"))
		time.Sleep(time.Minute)
		n.mu.Lock()
		defer n.mu.Unlock()
		told := slices.DeleteFunc(slices.Clone(n.sentTypes), func(kind wire.PacketType) bool { return kind != wire.PacketEpochs })
		if asked := len(n.sentTypes) - len(told); len(told) != 3 || asked != retransmitFactor*4*3 {
			t.Errorf("the statement was sent %d times and the query %d times, want %d and %d", len(told), asked, 3, retransmitFactor*4*3)
		}
	})
}

func TestBurstIsSentFasterThanByTheInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		n := &network{members: 3}
		s, events, _ := n.spreader()
		for range MaxQueued + 1 {
			events.Spread(make([]byte, 1000))
		}
		if got := events.Len(); got != MaxQueued {
			t.Errorf("%d items wait, want at most %d", got, MaxQueued)
		}
		go s.Run(ctx, n, n)
		time.Sleep(10 * time.Second)
		if got := events.Len(); got > burstThreshold {
			t.Errorf("%d items still wait after ten seconds", got)
		}
	})
}
