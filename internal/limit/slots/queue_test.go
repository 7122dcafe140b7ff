package slots

import "testing"

func TestFloodingSenderLeavesRoomForOthers(t *testing.T) {
	q := NewFairQueue[string, int](8)
	for round := range 3 {
		for i := range 20 {
			if got, want := q.Add("flood", i), i < 6; got != want {
				t.Fatalf("round %d: number %d of one sender has room: %t", round, i, got)
			}
		}
		for i, want := range []bool{true, true, false} {
			if got := q.Add("other", i); got != want {
				t.Errorf("round %d: number %d of another has room: %t", round, i, got)
			}
		}
		for i := range 8 {
			if got := q.Release(<-q.Items()); got != i%6 {
				t.Errorf("round %d: got %d, want %d", round, got, i%6)
			}
		}
	}
}
