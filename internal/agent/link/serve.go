package link

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"sync"
)

// Function is a local function that the other process may start.
type Function struct {
	name    string // Go type of its message
	isCall  bool
	runWith func(*server, frame) error // an error ends Serve
}

// OnMessage returns the Function for a message without a result. An error of f ends Serve.
func OnMessage[M any](f func(*M) error) Function {
	return Function{messageTypeName(new(M)), false, func(_ *server, in frame) error {
		message, err := decodeBody[M](in.body)
		if err != nil {
			return err
		}
		return f(message)
	}}
}

// Pool limits the number of calls that run in the background.
type Pool struct {
	slots     chan struct{} // holds a token for each running call
	busyError *Error
}

// NewPool returns a pool for size concurrent calls. If the pool is full, a call fails with the error text refusal.
func NewPool(size int, refusal string) *Pool {
	return &Pool{make(chan struct{}, size), &Error{Text: refusal, IsBusy: true}}
}

// OnCall returns the Function for a request. If pool is nil, f runs in the goroutine of Serve. Otherwise f runs in the
// background. The caller receives the error of f, except that ErrInvalid ends Serve.
func OnCall[M Request[R], R any](pool *Pool, f func(context.Context, *M) (R, error)) Function {
	return Function{messageTypeName(new(M)), true, func(s *server, in frame) error {
		request, err := decodeBody[M](in.body)
		if err != nil {
			return err
		}
		if pool == nil {
			value, err := f(s.ctx, request)
			sendResult(s, in.call, value, err)
			return nil
		}
		select {
		case pool.slots <- struct{}{}:
			s.calls.Go(func() {
				value, err := f(s.ctx, request)
				<-pool.slots
				sendResult(s, in.call, value, err)
			})
		default:
			sendResult(s, in.call, *new(R), pool.busyError)
		}
		return nil
	}}
}

// sendResult ends a call. It never waits. If the queue is full, the call ends at the timeout of the caller.
func sendResult[R any](s *server, call uint64, value R, err error) {
	if errors.Is(err, ErrInvalid) {
		s.cancel(err)
		s.link.pipe.Close() // ends readFrame
	} else if err := s.link.queueFrame("", call, &result[R]{value, NewError(err)}, false); err != nil {
		_ = s.link.queueFrame("", call, &result[R]{Error: NewError(err)}, false)
	}
}

// server holds the state of Serve.
type server struct {
	link      *Link
	functions map[string]Function
	calls     sync.WaitGroup  // calls in the background
	ctx       context.Context // its cause is the result of Serve
	cancel    context.CancelCauseFunc
}

// Serve runs the function for each message, one after the other, and passes results to Call. Only a function
// in a Pool may therefore use Call or block for long. Serve returns io.EOF if the link was closed, or else
// the first error. Before it returns, it cancels the background calls and waits for them.
func (l *Link) Serve(functions ...Function) error {
	s := &server{link: l, functions: make(map[string]Function, len(functions))}
	for _, f := range functions {
		s.functions[f.name] = f
	}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	for reader := bufio.NewReaderSize(l.pipe, readSize); s.ctx.Err() == nil; {
		if err := s.serveFrame(reader); err != nil {
			s.cancel(err)
		}
	}
	s.calls.Wait()
	return context.Cause(s.ctx)
}

func (s *server) serveFrame(reader *bufio.Reader) error {
	in, err := s.link.readFrame(reader)
	if err != nil {
		return err
	}
	if in.name == "" && in.call != 0 {
		if decodeResult := s.link.closeCall(in.call); decodeResult != nil {
			return decodeResult(in.body)
		}
		return nil // the caller has stopped waiting
	}
	f, isKnown := s.functions[in.name]
	if !isKnown || f.isCall != (in.call != 0) {
		return fmt.Errorf("%w: no function for %q", ErrInvalid, in.name)
	}
	return f.runWith(s, in)
}
