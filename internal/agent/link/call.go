package link

import (
	"context"
	"time"
)

// Request is a message whose function returns a result of type R.
type Request[R any] interface{ resultType(R) }

// returns makes the message that embeds it a Request with a result of type R.
type returns[R any] struct{}

func (returns[R]) resultType(R) {}

// result is the body of the frame that ends a call.
type result[R any] struct {
	Value R
	Error *Error
}

func (r *result[R]) isValid() bool { return isWithinLimits(r.Value) && r.Error.isValid() }

// Call runs the function for request in the other process, and returns its result. An error of that function has the
// type *Error. Call returns ErrNoAnswer or ErrNoReply after timeout, or if ctx ends. Serve must be running.
func Call[R any](ctx context.Context, l *Link, timeout time.Duration, request Request[R]) (value R, err error) {
	results := make(chan *result[R], 1)
	call := l.openCall(func(raw []byte) error {
		r, err := decodeBody[result[R]](raw)
		if err == nil {
			results <- r
		}
		return err
	})
	defer func() { l.closeCall(call) }()
	if err := l.queueFrame(messageTypeName(request), call, request, false); err != nil {
		return value, err
	}
	select {
	case r := <-results:
		if r.Error != nil {
			return r.Value, r.Error
		}
		return r.Value, nil
	case <-time.After(timeout):
	case <-ctx.Done():
	}
	if l.side == Runner {
		return value, ErrNoReply
	}
	return value, ErrNoAnswer
}

// openCall registers the function that decodes the result of a new call, and returns the number of the call.
func (l *Link) openCall(decodeResult func([]byte) error) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastCall++
	l.openCalls[l.lastCall] = decodeResult
	return l.lastCall
}

// closeCall removes a call and returns the function that decodes its result. It returns nil if the call has ended.
func (l *Link) closeCall(call uint64) func([]byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer delete(l.openCalls, call)
	return l.openCalls[call]
}
