package pace

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// recordBatches sends one item after each pause to a paced loop. It returns the time and the size of each
// batch.
func recordBatches(t *testing.T, pauses ...time.Duration) (at []time.Duration, counts []int) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	queue := make(chan int, len(pauses))
	begun := time.Now()
	go func() {
		streams := New(queue)
		for {
			select {
			case <-queue:
			case <-ctx.Done():
				return
			}
			streams.Wait(ctx)
			at, counts = append(at, time.Since(begun)), append(counts, 1+len(queue))
			for range len(queue) {
				<-queue
			}
		}
	}()
	for i, pause := range pauses {
		time.Sleep(pause)
		queue <- i
	}
	synctest.Sleep(time.Second)
	return at, counts
}

func TestBurstIsBatchedAndASingleItemIsNot(t *testing.T) {
	const ms = time.Millisecond
	const each = 1300 * time.Microsecond
	for what, test := range map[string]struct {
		pauses []time.Duration
		at     []time.Duration
		counts []int
	}{
		"one after another": {[]time.Duration{0, BurstGap, BurstGap}, []time.Duration{0, BurstGap, 2 * BurstGap}, []int{1, 1, 1}},
		"two":               {[]time.Duration{0, ms}, []time.Duration{0, ms + BurstGap}, []int{1, 1}},
		"one soon after a wait without items": {
			[]time.Duration{0, ms, BurstGap + ms}, []time.Duration{0, ms + BurstGap, 2*ms + BurstGap}, []int{1, 1, 1},
		},
		"a stream": {
			slices.Repeat([]time.Duration{each}, 25),
			[]time.Duration{each, 2*each + BatchWindow, 10*each + BatchWindow, 18*each + BatchWindow}, []int{1, 8, 8, 8},
		},
		"many at once": {make([]time.Duration, 2*batchSize), []time.Duration{0}, []int{2 * batchSize}},
	} {
		synctest.Test(t, func(t *testing.T) {
			if at, counts := recordBatches(t, test.pauses...); !slices.Equal(at, test.at) || !slices.Equal(counts, test.counts) {
				t.Errorf("%s: dealt with %v at %v, want %v at %v", what, counts, at, test.counts, test.at)
			}
		})
	}
}

func TestLoopThatEndsDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		streams := New(make(chan int))
		ctx, cancel := context.WithCancel(t.Context())
		streams.Wait(ctx)
		cancel()
		begun := time.Now()
		streams.Wait(ctx)
		if time.Since(begun) != 0 {
			t.Error("it waits although its context has ended")
		}
	})
}
