package suspend

import (
	"testing"
	"time"
)

func TestWatchAsksAgainAfterASuspension(t *testing.T) {
	var w CachedTotal
	var suspended time.Duration
	asked := 0
	ask := func() time.Duration { asked++; return suspended }
	for _, step := range []struct {
		what             string
		apart, suspended time.Duration
		asked            int
	}{
		{"at first", 0, 0, 1},
		{"a moment later", time.Millisecond, 0, 1},
		{"suspended for an hour", time.Hour, time.Hour, 2},
		{"a moment after that", time.Hour, time.Hour, 2},
		{"the clock was set back", 0, time.Hour, 3},
		{"suspended for a second", time.Second, time.Hour + time.Second, 4},
	} {
		suspended = step.suspended
		if got := w.total(step.apart, ask); got != step.suspended || asked != step.asked {
			t.Errorf("%s: got %v after %d questions, want %v after %d", step.what, got, asked, step.suspended, step.asked)
		}
	}
}

func TestWatchReturnsTheTotalOfTheKernel(t *testing.T) {
	var w CachedTotal
	for range 2 {
		if got := w.Total(); got != Total() {
			t.Errorf("got %v, want %v", got, Total())
		}
	}
}
