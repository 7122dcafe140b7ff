package slots

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestForEachLimitsConcurrentCallsAndWaitsForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin, endedAfter := time.Now(), make([]time.Duration, 5)
		ForEach(slices.All(make([]struct{}, len(endedAfter))), 2, func(i int, _ struct{}) {
			time.Sleep(time.Second)
			endedAfter[i] = time.Since(begin) / time.Second
		})
		if want := []time.Duration{1, 1, 2, 2, 3}; !slices.Equal(endedAfter, want) {
			t.Errorf("calls ended after %d seconds, want %d", endedAfter, want)
		}
	})
}
