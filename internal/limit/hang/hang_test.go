package hang

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestStuckCallsNeitherPileUpNorAddTheirWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var group Group[string, int]
		var count atomic.Int64
		ask := func(key string) error {
			_, err := group.Do(key, func() (int, error) {
				if key != "local" {
					count.Add(1)
					<-t.Context().Done()
				}
				return 0, nil
			})
			return err
		}
		begin := time.Now()
		for range 3 {
			got := Map([]string{"a", "local", "b"}, ask)
			if want := []error{ErrStuck, nil, ErrStuck}; !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
		if count.Load() != 2 || time.Since(begin) != Limit {
			t.Errorf("got %d calls in %v, want 2 in %v", count.Load(), time.Since(begin), Limit)
		}
	})
}

func TestRetryGetsOnlyARecentLateResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		group := Group[string, int]{LateLifetime: 2 * Limit}
		slow := func() (int, error) { time.Sleep(Limit + time.Second); return 1, nil }
		if _, err := group.Do("a", slow); err != ErrStuck {
			t.Fatalf("got %v, want %v", err, ErrStuck)
		}
		for fresh, want := range []int{1, 1, 2, 3} {
			time.Sleep(Limit)
			if got, err := group.Do("a", func() (int, error) { return fresh, nil }); got != want || err != nil {
				t.Errorf("retry %d: got %d and %v, want %d", fresh, got, err, want)
			}
		}
	})
}
