package slots

import "sync"

// Quota limits the concurrent uses of a resource, in total and per holder.
type Quota[K comparable] struct {
	total, perHolder int

	mu       sync.Mutex
	inUse    int
	byHolder map[K]int
}

// NewQuota returns a quota with a total limit and a limit per holder.
func NewQuota[K comparable](total, perHolder int) *Quota[K] {
	return &Quota[K]{total: total, perHolder: perHolder, byHolder: make(map[K]int)}
}

// Take reserves one use for holder. It returns false if a limit is reached.
func (q *Quota[K]) Take(holder K) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.inUse >= q.total || q.byHolder[holder] >= q.perHolder {
		return false
	}
	q.inUse++
	q.byHolder[holder]++
	return true
}

// GiveBack frees a use that Take has reserved.
func (q *Quota[K]) GiveBack(holder K) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inUse--
	q.byHolder[holder]--
	if q.byHolder[holder] == 0 {
		delete(q.byHolder, holder)
	}
}

// InUse returns the number of uses of all holders.
func (q *Quota[K]) InUse() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.inUse
}
