//go:build !unix

package main

import "context"

// untilStdoutClosed does not watch stdout on this platform. A command notices a closed stdout at its next write.
func (e *env) untilStdoutClosed(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}
