package gossip

import (
	"cmp"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// Queue holds the items of one kind that are still to be sent. Unlike memberlist's it knows who
// has an item: most of a small cluster would get each eight times.
type Queue struct {
	spreader *Spreader
	kind     wire.PacketType
	batch    wire.Batch
	fallback Fallback

	mu        sync.Mutex
	items     []*item // from begin on those sent least often first, and of these the oldest
	peerCount int     // how many other members there are
}

// item is a payload, or a part of one.
type item struct {
	payload   []byte
	sendCount int
	sentTo    []pki.Name // to whom it was sent
	failedTo  []pki.Name // to whom it could not be sent since the last interval
	deadline  time.Time  // from then on it is no longer sent; zero: it never becomes too old
}

const (
	// MaxQueued bounds a queue; beyond it the item sent most often goes first.
	MaxQueued = 1024

	// retransmitFactor is how much more often items are passed on than memberlist passes on its
	// own news, which push/pull repairs. Of 30 nodes each sends an item to 16 others at
	// random; with one datagram in ten lost, one node misses it with a probability of
	// e^(-16*0.9), and any of them once in 60,000 items. While many items wait it is half of
	// that.
	retransmitFactor = 2

	// maxSendsPerMember is how often a member gets an item from one other, the second time after an
	// interval, and not while many items wait.
	maxSendsPerMember = 2

	// retryPeriod is how long an item is kept that could not be sent to a member, which has no keys yet, say. Later the
	// member has met others, and knows from them what there is to know.
	retryPeriod = time.Minute
)

// Spread queues items that belong together and starts the next round now. They travel in
// one packet, of which it returns the payload.
func (q *Queue) Spread(items ...[]byte) []byte { return q.SpreadUntil(time.Time{}, items...) }

// SpreadUntil is Spread for items that no member can use after a deadline. They leave the queue by
// then, also when this node is alone.
func (q *Queue) SpreadUntil(deadline time.Time, items ...[]byte) []byte {
	payload, err := q.batch.Append(nil, items)
	if err != nil {
		panic("internal error: an item larger than its limit: " + err.Error())
	}
	q.mu.Lock()
	q.insertLocked(&item{payload: payload, deadline: deadline})
	q.mu.Unlock()
	select {
	case q.spreader.wake <- struct{}{}:
	default: // one token is enough for several items
	}
	return payload
}

func (q *Queue) insertLocked(one *item) {
	q.items = append(q.items, one)
	if len(q.items) > MaxQueued {
		most := 0
		for i, one := range q.items {
			if one.sendCount > q.items[most].sendCount {
				most = i
			}
		}
		q.items = slices.Delete(q.items, most, most+1)
	}
}

// Len returns how many items are still to be sent.
func (q *Queue) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items)
}

// isUrgent reports whether the next round is to come soon.
func (q *Queue) isUrgent() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items) > burstThreshold || slices.ContainsFunc(q.items, func(one *item) bool { return one.sendCount == 0 })
}

// resetRecipients lets members get those items once more that all of them have got, and tries those again to whom an item could
// not be sent.
func (q *Queue) resetRecipients() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, one := range q.items {
		one.failedTo = nil
		if len(one.sentTo) >= q.peerCount {
			one.sentTo = nil
		}
	}
}

// beginRound prepares a round in a cluster with so many others, and drops the items whose deadline is
// over.
func (q *Queue) beginRound(others int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.peerCount = others
	now := time.Now()
	q.items = slices.DeleteFunc(q.items, func(one *item) bool { return !one.deadline.IsZero() && !now.Before(one.deadline) })
	slices.SortStableFunc(q.items, func(a, b *item) int { return cmp.Compare(a.sendCount, b.sendCount) })
}

// nextPayload returns the payload of one packet for a member, nil when there is nothing, and the items in it. Batches
// joined are a batch again.
func (q *Queue) nextPayload(to pki.Name) (payload []byte, items []*item) {
	q.mu.Lock()
	defer q.mu.Unlock()
	most, each := q.limitsLocked()
	q.items = slices.DeleteFunc(q.items, func(one *item) bool {
		if len(payload)+len(one.payload) <= wire.MaxPayload && !slices.Contains(one.sentTo, to) && !slices.Contains(one.failedTo, to) {
			payload, items = append(payload, one.payload...), append(items, one)
			one.sendCount++
			one.sentTo = append(one.sentTo, to)
		}
		return one.sendCount >= min(most, each*q.peerCount)
	})
	return payload, items
}

// requeue notes that items could not be sent to the member that nextPayload was called for. The member is tried again after an
// interval.
func (q *Queue) requeue(items []*item, to pki.Name) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, one := range items {
		one.sendCount--
		one.sentTo = slices.DeleteFunc(one.sentTo, func(name pki.Name) bool { return name == to })
		one.failedTo = append(one.failedTo, to)
		if one.deadline.IsZero() {
			one.deadline = time.Now().Add(retryPeriod)
		}
		if !slices.Contains(q.items, one) {
			q.insertLocked(one)
		}
	}
}

// limitsLocked returns how often an item is sent at most, in all and to each member. It grows
// with the digits of the cluster's size, as memberlist has it.
func (q *Queue) limitsLocked() (most, each int) {
	if q.fallback == SentDirectly {
		return q.spreader.config.Fanout, 1
	}
	most = retransmitFactor * q.spreader.config.Retransmit * len(strconv.Itoa(q.peerCount+1))
	if len(q.items) > burstThreshold {
		return most / retransmitFactor, 1
	}
	return most, maxSendsPerMember
}
