package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"
)

// Patience is the timeout for an operation that takes less than a second on an idle machine. Under tenfold overload
// such an operation has taken 40 s.
const Patience = 2 * time.Minute

// Await polls check until it returns nil. After [Patience] it returns the last error. It returns a
// [FinalError] at once.
func Await(ctx context.Context, check func(ctx context.Context) error) error {
	return AwaitFor(ctx, Patience, check)
}

// AwaitFor is like Await, but with the given timeout.
func AwaitFor(ctx context.Context, patience time.Duration, check func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	begun := time.Now()
	var last error
	for {
		err := check(ctx)
		if _, hopeless := errors.AsType[FinalError](err); err == nil || hopeless {
			return err
		}
		// Keep the previous error if the timeout interrupted this check.
		if ctx.Err() == nil || last == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("still failing after %s: %w", patience, last)
		case <-time.After(min(max(time.Since(begun)/10, 5*time.Millisecond), 250*time.Millisecond)): // back off, because a check may start a process
		}
	}
}

// FinalError wraps an error that waiting cannot fix.
type FinalError struct{ error }

// MarkFinal wraps an error in a FinalError.
func MarkFinal(complaint error) error { return FinalError{complaint} }

func (f FinalError) Unwrap() error { return f.error }

// ReadLines returns the lines of a file.
func ReadLines(path string) ([]string, error) {
	content, err := os.ReadFile(path)
	if err != nil || len(content) == 0 {
		return nil, err
	}
	return strings.Split(strings.TrimSuffix(string(content), "\n"), "\n"), nil
}
