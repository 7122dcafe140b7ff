package pace

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPendingSignalsMergeWithoutBlocking(t *testing.T) {
	wake := make(chan struct{}, 1)
	WakeLoop(wake)
	WakeLoop(wake)
	if len(wake) != 1 {
		t.Errorf("got %d pending signals, want 1", len(wake))
	}
}

func TestTicksBeginAtOnceAndKeepTheirIntervalDuringWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		var got []time.Duration
		begin := time.Now()
		for range TickFromNow(ctx, time.Second) {
			got = append(got, time.Since(begin))
			time.Sleep(300 * time.Millisecond) // virtual time
		}
		if want := []time.Duration{0, time.Second, 2 * time.Second}; !slices.Equal(got, want) {
			t.Errorf("got ticks at %v, want %v", got, want)
		}
	})
}
