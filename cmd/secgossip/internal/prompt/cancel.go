package prompt

import (
	"context"
	"io"

	"github.com/secgossip/secgossip/internal/identity/homedir"
)

// ReadUntilCanceled calls read and waits until it returns or ctx ends. If ctx ends first, the read continues until the
// process exits.
func ReadUntilCanceled[T any](ctx context.Context, read func() (T, error)) (T, error) {
	type result struct {
		content T
		err     error
	}
	done := make(chan result, 1)
	go func() {
		content, err := read()
		done <- result{content, err}
	}()
	select {
	case r := <-done:
		return r.content, r.err
	case <-ctx.Done():
		var none T
		return none, homedir.ErrInterrupted
	}
}

// CancelableReader returns a reader that fails when ctx ends, even if a read from a pipe or terminal is blocked.
func CancelableReader(ctx context.Context, r io.Reader) io.Reader { return contextReader{ctx, r} }

type contextReader struct {
	ctx context.Context
	io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	buffer := make([]byte, len(p)) // a blocked read may write to the buffer after Read returns
	n, err := ReadUntilCanceled(r.ctx, func() (int, error) { return r.Reader.Read(buffer) })
	return copy(p, buffer[:n]), err
}
