package slots

// Queue holds what others have sent until it is looked at.
//
// Threat C10: the queue is bounded, and one sender has three quarters of it at most. So there is always room for other
// senders.
type Queue[K comparable, V any] struct {
	senders *Quota[K]
	items   chan Item[K, V]
}

// Item is what somebody has sent.
type Item[K comparable, V any] struct {
	From  K
	Value V
}

// NewQueue returns a queue for so many things.
func NewQueue[K comparable, V any](most int) *Queue[K, V] {
	return &Queue[K, V]{NewQuota[K](most, perSenderLimit(most)), make(chan Item[K, V], most)}
}

func perSenderLimit(most int) int { return most * 3 / 4 }

// Add reports whether there is room for what somebody sends, and queues it. It never waits.
func (q *Queue[K, V]) Add(from K, what V) bool {
	if !q.senders.Take(from) {
		return false
	}
	q.items <- Item[K, V]{from, what} // which has room for all that the quota allows
	return true
}

// Waiting is where to receive from. Hand to Taken what was received.
func (q *Queue[K, V]) Waiting() <-chan Item[K, V] { return q.items }

// Taken makes room again for something that was received, and returns it.
func (q *Queue[K, V]) Taken(s Item[K, V]) V {
	q.senders.GiveBack(s.From)
	return s.Value
}
