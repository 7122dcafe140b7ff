//go:build !unix

package cli

import "context"

// UntilStdoutClosed does not watch stdout on this platform. A command notices a closed stdout at its next write.
func (e *Env) UntilStdoutClosed(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}
