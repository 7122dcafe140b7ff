// Package pace determines when a loop runs. [WakeLoop] wakes a sleeping loop, and [TickFromNow] repeats
// a loop at an interval.
//
// [Pace] lets a loop process several queued items in one batch, because waking a thread or process costs more
// than processing one item. The loop calls [Pace.Wait] after each receive. Only items in a burst are delayed.
package pace

import (
	"context"
	"time"

	"github.com/secgossip/secgossip/internal/limit/retry"
)

const (
	// BurstGap is the gap below which two items count as a burst. A client that waits for the delivery of
	// each event before it fires the next is usually slower than this.
	BurstGap = 2 * time.Millisecond

	// BatchWindow is how long the items of a burst are collected. An isolated item is not delayed.
	BatchWindow = 10 * time.Millisecond

	// batchSize is the number of queued items at which Wait returns without a delay.
	batchSize = 16
)

// Pace detects bursts on the input channel of a loop. It is not safe for concurrent use.
type Pace[T any] struct {
	queue    <-chan T
	lastTime time.Time
	isBurst  bool // more items arrived during the last wait
}

// New returns a Pace for a loop that receives from queue.
func New[T any](queue <-chan T) *Pace[T] { return &Pace[T]{queue: queue} }

// Wait delays the loop so that more items can queue up. Call it after receiving an item, then process that
// item and all queued items.
//
// Wait returns at once if the previous item or batch is at least BurstGap old, or if a full batch is queued.
// Otherwise it waits for BurstGap, or for BatchWindow if more items arrive. It returns early when ctx ends.
func (p *Pace[T]) Wait(ctx context.Context) {
	switch {
	case time.Since(p.lastTime) >= BurstGap:
		p.isBurst = false
	case len(p.queue) >= batchSize:
	case p.isBurst:
		retry.Sleep(ctx, BatchWindow)
		p.isBurst = len(p.queue) > 0
	default:
		retry.Sleep(ctx, BurstGap)
		p.isBurst = len(p.queue) > 0
		if !p.isBurst {
			return // this wait must not make the next item look like a burst
		}
		retry.Sleep(ctx, BatchWindow-BurstGap)
	}
	p.lastTime = time.Now()
}
