package runnerclient

import (
	"context"
	"sync"

	"github.com/secgossip/secgossip/internal/link"
)

// pendingRequests are those of one kind that wait for an answer of the runner. Each has a number, so
// that several can be open at once. The zero value is ready.
type pendingRequests[A any] struct {
	mu     sync.Mutex
	lastID uint64 // the number of the latest
	open   map[uint64]chan A
}

// askRunner sends a question with its number, and waits for the answer until ctx ends.
func (q *pendingRequests[A]) askRunner(ctx context.Context, send func(number uint64) error) (answer A, err error) {
	answered := make(chan A, 1)
	q.mu.Lock()
	q.lastID++
	number := q.lastID
	if q.open == nil {
		q.open = make(map[uint64]chan A)
	}
	q.open[number] = answered
	q.mu.Unlock()
	defer func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.open, number)
	}()
	if err := send(number); err != nil {
		return answer, err
	}
	select {
	case answer = <-answered:
		return answer, nil
	case <-ctx.Done():
		return answer, link.ErrNoAnswer
	}
}

// passAnswer hands an answer to the caller of ask that waits for it.
func (q *pendingRequests[A]) passAnswer(number uint64, answer A) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if waits, ok := q.open[number]; ok {
		delete(q.open, number)
		waits <- answer
	}
}
