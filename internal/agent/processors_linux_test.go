package agent

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAnIdleProcessIsLimitedToOneProcessor(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	all := runtime.GOMAXPROCS(0)
	if all == 1 {
		t.Skip("needs two processors")
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var used atomic.Int64
		go adaptProcessors(ctx, func() time.Duration { return time.Duration(used.Load()) })
		if synctest.Wait(); runtime.GOMAXPROCS(0) != 1 {
			t.Errorf("at the start: got %d processors, want 1", runtime.GOMAXPROCS(0))
		}
		for _, step := range []struct {
			load time.Duration
			want int
		}{{maxIdleLoad, 1}, {2 * maxIdleLoad, all}, {0, 1}} {
			synctest.Wait()
			used.Add(int64(step.load))
			time.Sleep(loadInterval)
			if synctest.Wait(); runtime.GOMAXPROCS(0) != step.want {
				t.Errorf("after a load of %v: got %d processors, want %d", step.load, runtime.GOMAXPROCS(0), step.want)
			}
		}
	})
}
