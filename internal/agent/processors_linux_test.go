package agent

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// manualClock is a workClock that the test advances.
type manualClock struct {
	used     atomic.Int64
	readings atomic.Int64
	workCh   chan struct{} // ends a sleep
}

func (c *manualClock) now() time.Duration {
	c.readings.Add(1)
	return time.Duration(c.used.Load())
}

func (c *manualClock) sleep(time.Duration) { <-c.workCh }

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
		clock := &manualClock{workCh: make(chan struct{})}
		defer close(clock.workCh)
		go adaptProcessors(ctx, clock)
		if synctest.Wait(); runtime.GOMAXPROCS(0) != 1 {
			t.Errorf("at the start: got %d processors, want 1", runtime.GOMAXPROCS(0))
		}
		for _, step := range []struct {
			load time.Duration
			want int
		}{{maxIdleLoad, 1}, {2 * maxIdleLoad, all}, {0, 1}} {
			select {
			case clock.workCh <- struct{}{}:
			default: // a busy process does not sleep
			}
			synctest.Wait()
			clock.used.Add(int64(step.load))
			time.Sleep(loadInterval)
			if synctest.Wait(); runtime.GOMAXPROCS(0) != step.want {
				t.Errorf("after a load of %v: got %d processors, want %d", step.load, runtime.GOMAXPROCS(0), step.want)
			}
		}
		before := clock.readings.Load()
		time.Sleep(time.Hour)
		if got := clock.readings.Load() - before; got != 0 {
			t.Errorf("without work: got %d readings of the clock, want none", got)
		}
	})
}
