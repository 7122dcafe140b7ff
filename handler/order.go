package handler

import (
	"context"
	"slices"
	"sync"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
)

// runOrder has handlers that may write to the same file run one after another, for events in their
// order, as in Serf: a script that adds a host to a file and one that takes it out must not
// overtake each other. All others run side by side, and so do runs for queries.
type runOrder struct {
	mu        sync.Mutex
	changed   *sync.Cond            // signalled when a handler may have let others go on
	conflicts map[*worker][]*worker // of every handler those that may write to the same file
	running   map[*worker]int       // runs, but for queries; no entry: none
	waiting   map[*worker]int       // calls of enter that wait
}

func newRunOrder() *runOrder {
	o := &runOrder{running: make(map[*worker]int), waiting: make(map[*worker]int)}
	o.changed = sync.NewCond(&o.mu)
	return o
}

// setHandlers replaces the handlers. Those that a reload has taken out are among them until
// their last run has ended.
func (o *runOrder) setHandlers(all []*worker) {
	rivals := make(map[*worker][]*worker)
	for i, w := range all {
		for _, other := range all[:i] {
			if w.sharesFiles(other) {
				rivals[w] = append(rivals[w], other)
				rivals[other] = append(rivals[other], w)
			}
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.conflicts = rivals
	o.changed.Broadcast()
}

// awaitOrder waits until w may run for e: none of its rivals runs, or has to run for an earlier event
// first. It reports false if ctx ended. Otherwise call leave after the run.
func (o *runOrder) awaitOrder(ctx context.Context, w *worker, e Event) bool {
	if e.Kind == KindQuery {
		return ctx.Err() == nil
	}
	defer context.AfterFunc(ctx, o.wakeWaiting)()
	o.mu.Lock()
	defer o.mu.Unlock()
	addCount(o.waiting, w, 1)
	defer addCount(o.waiting, w, -1)
	for ctx.Err() == nil && slices.ContainsFunc(o.conflicts[w], func(rival *worker) bool {
		return o.running[rival] > 0 || o.isBeforeLocked(rival, w, e.sequence)
	}) {
		o.changed.Wait()
	}
	if ctx.Err() != nil {
		return false
	}
	addCount(o.running, w, 1)
	return true
}

// leaveOrder says that a run has ended, or could not begin.
func (o *runOrder) leaveOrder(w *worker, e Event) {
	if e.Kind == KindQuery {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	addCount(o.running, w, -1)
	o.changed.Broadcast()
}

// wakeWaiting has every handler look again whether it may run.
func (o *runOrder) wakeWaiting() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.changed.Broadcast()
}

// addCount changes a count, and removes one that is 0.
func addCount(counts map[*worker]int, w *worker, n int) {
	if counts[w] += n; counts[w] == 0 {
		delete(counts, w)
	}
}

// isBeforeLocked reports whether w has still to run for an event that comes before this turn of
// another handler, or for the same event if w is listed first. A handler that cannot run holds up
// no other, unless it is about to try again.
func (o *runOrder) isBeforeLocked(w, other *worker, turn uint64) bool {
	if w.currentProblem() != "" && o.waiting[w] == 0 {
		return false
	}
	earliest, ok := w.queue.earliestSequence()
	return ok && (earliest < turn || earliest == turn && w.number.Load() < other.number.Load())
}

// waitsFor returns the numbers of the handlers that keep w from running for its next event.
func (o *runOrder) waitsFor(w *worker) (numbers []int) {
	turn, ok := w.queue.earliestSequence()
	if !ok || w.running.Load() > 0 || w.currentProblem() != "" {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, rival := range o.conflicts[w] {
		if o.running[rival] > 0 || o.isBeforeLocked(rival, w, turn) {
			numbers = append(numbers, int(rival.number.Load()))
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// sharesFiles reports whether two handlers may write to the same file.
func (w *worker) sharesFiles(other *worker) bool {
	return slices.ContainsFunc(w.spec.Settings.Writable, func(path string) bool {
		return slices.ContainsFunc(other.spec.Settings.Writable, func(another string) bool {
			return sandbox.Within(path, another) || sandbox.Within(another, path)
		})
	})
}
