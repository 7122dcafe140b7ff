package slots

// FairQueue is a bounded FIFO queue for items from several untrusted senders.
//
// Threat C10: one sender can fill at most three quarters of the queue, so that room remains for other senders.
type FairQueue[K comparable, V any] struct {
	senders *Quota[K]
	items   chan *Item[K, V] // pointers keep an empty queue small
}

// Item is a queued value and its sender.
type Item[K comparable, V any] struct {
	Sender K
	Value  V
}

// NewFairQueue returns an empty queue with the given capacity.
func NewFairQueue[K comparable, V any](capacity int) *FairQueue[K, V] {
	return &FairQueue[K, V]{NewQuota[K](capacity, perSenderLimit(capacity)), make(chan *Item[K, V], capacity)}
}

func perSenderLimit(limit int) int { return limit * 3 / 4 }

// Add queues a value without blocking. It returns false if the queue or the sender's share is full.
func (q *FairQueue[K, V]) Add(from K, item V) bool {
	if !q.senders.Take(from) {
		return false
	}
	q.items <- &Item[K, V]{from, item} // never blocks, because the capacity equals the quota
	return true
}

// Items returns the channel with the queued items. Pass each received item to Release.
func (q *FairQueue[K, V]) Items() <-chan *Item[K, V] { return q.items }

// Release frees the quota of an item that was received from Items, and returns its value.
func (q *FairQueue[K, V]) Release(item *Item[K, V]) V {
	q.senders.GiveBack(item.Sender)
	return item.Value
}
