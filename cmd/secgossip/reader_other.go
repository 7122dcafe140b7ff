//go:build !unix

package main

import "context"

// whileRead is ctx: here a command ends when it prints what nobody reads.
func (e *env) untilStdoutClosed(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}
