package cluster

import (
	"context"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect/v2"
)

// After its keeper is revoked, a client is refused until another keeper renews it.
func TestWatcherReopensAStreamUnlessAGrantIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for code, want := range map[connect.Code]int{connect.CodeUnauthenticated: 3, connect.CodeUnavailable: 3, connect.CodePermissionDenied: 1} {
			ctx, cancel := context.WithCancel(t.Context())
			opened := 0
			NewWatcher(nil).keepStreaming(ctx, func(context.Context) error {
				opened++
				if opened == 3 {
					cancel()
				}
				return connect.NewError(code, "no").WithRemote()
			}, func(now *Snapshot, problem string) { now.MissingEventsReason = problem })
			cancel()
			if opened != want {
				t.Errorf("after %v: opened %d times, want %d", code, opened, want)
			}
		}
	})
}
