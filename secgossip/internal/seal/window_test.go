package seal

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// A naiveWindow is an obviously correct model of a replay window.
type naiveWindow struct {
	seenCounters  map[uint64]bool
	newestCounter uint64
}

func (w *naiveWindow) check(counter uint64) bool {
	tooOld := len(w.seenCounters) > 0 && counter+wire.ReplayWindow <= w.newestCounter
	return !w.seenCounters[counter] && !tooOld
}

func (w *naiveWindow) mark(counter uint64) {
	w.seenCounters[counter] = true
	w.newestCounter = max(w.newestCounter, counter)
}

func TestWindowIsLikeASetOfTheNewestCounters(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var got window
		want := naiveWindow{seenCounters: make(map[uint64]bool)}
		// Draw steps near the newest counter, at the edges of words and of the window, and far away.
		step := rapid.OneOf(
			rapid.Int64Range(-3, 3),
			rapid.Int64Range(-wire.ReplayWindow-130, wire.ReplayWindow+130),
			rapid.SampledFrom([]int64{
				-wire.ReplayWindow - 1, -wire.ReplayWindow, -wire.ReplayWindow + 1, -64, -63, 63, 64, 65,
				wire.ReplayWindow - 1, wire.ReplayWindow, wire.ReplayWindow + 63, wire.ReplayWindow + 64, 3 * wire.ReplayWindow,
			}),
		)
		start := rapid.SampledFrom([]uint64{0, 1, 63, 64, wire.ReplayWindow, wire.StopAfter - 1}).Draw(t, "start")
		for i := range 300 {
			counter := start
			if i > 0 {
				counter = uint64(max(0, int64(want.newestCounter)+step.Draw(t, "step")))
			}
			if g, w := got.isCounterFresh(counter), want.check(counter); g != w {
				t.Fatalf("counter %d with %d the newest: got %t, want %t", counter, want.newestCounter, g, w)
			}
			// Skip some marks, as for forged datagrams. A check alone must change nothing.
			if got.isCounterFresh(counter) && rapid.IntRange(0, 3).Draw(t, "mark") > 0 {
				got.mark(counter)
				want.mark(counter)
			}
		}
	})
}

func TestNewWindowAcceptsTheFirstCounterOnce(t *testing.T) {
	for _, counter := range []uint64{0, 1, 63, 64, 65, wire.ReplayWindow, wire.StopAfter - 1} {
		var w window
		if !w.isCounterFresh(counter) {
			t.Errorf("counter %d: refused at first", counter)
		}
		w.mark(counter)
		if w.isCounterFresh(counter) {
			t.Errorf("counter %d: accepted again", counter)
		}
	}
}

// Every counter in the window is accepted exactly once, in descending order.
func TestWindowHoldsItsWholeLength(t *testing.T) {
	for _, newest := range []uint64{wire.ReplayWindow - 1, wire.ReplayWindow, 5*wire.ReplayWindow + 17} {
		var w window
		w.mark(newest)
		for behind := uint64(1); behind < wire.ReplayWindow; behind++ {
			if !w.isCounterFresh(newest - behind) {
				t.Fatalf("newest %d: %d behind it: refused at first", newest, behind)
			}
			w.mark(newest - behind)
			if w.isCounterFresh(newest - behind) {
				t.Fatalf("newest %d: %d behind it: accepted again", newest, behind)
			}
		}
		if newest >= wire.ReplayWindow && w.isCounterFresh(newest-wire.ReplayWindow) {
			t.Errorf("newest %d: %d behind it: accepted", newest, wire.ReplayWindow)
		}
	}
}

// A cluster has thousands of peers, and most send only a few datagrams in an epoch.
func TestWindowTakesNoMoreMemoryThanCountersNeed(t *testing.T) {
	var w window
	for _, test := range []struct {
		counter uint64
		words   int
	}{{0, 1}, {63, 1}, {64, 2}, {wire.ReplayWindow, windowWords}, {wire.StopAfter - 1, windowWords}} {
		w.mark(test.counter)
		if len(w.bits) != test.words {
			t.Errorf("counter %d: %d words, want %d", test.counter, len(w.bits), test.words)
		}
	}
}
