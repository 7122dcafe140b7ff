package runnerclient

import (
	"context"
	"sync"

	"github.com/secgossip/secgossip/internal/link"
)

// pendingRequests matches the runner's replies of type A to their requests by id, so that several requests
// can be open at once. The zero value is ready for use.
type pendingRequests[A any] struct {
	mu         sync.Mutex
	lastID     uint64 // id of the latest request
	answerByID map[uint64]chan A
}

// askRunner calls send with a new request id and waits for the reply. It returns link.ErrNoAnswer if ctx ends
// first.
func (q *pendingRequests[A]) askRunner(ctx context.Context, send func(number uint64) error) (answer A, err error) {
	answered := make(chan A, 1)
	q.mu.Lock()
	q.lastID++
	number := q.lastID
	if q.answerByID == nil {
		q.answerByID = make(map[uint64]chan A)
	}
	q.answerByID[number] = answered
	q.mu.Unlock()
	defer func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.answerByID, number)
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

// passAnswer passes a reply to the waiting askRunner call. It ignores an unknown id.
func (q *pendingRequests[A]) passAnswer(number uint64, answer A) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if waits, ok := q.answerByID[number]; ok {
		delete(q.answerByID, number)
		waits <- answer
	}
}
