// Package pace lets a loop that is woken for each of many things deal with several at once:
// each time that a thread or a process wakes costs more than what it is woken for.
package pace

import (
	"context"
	"time"
)

const (
	// BurstGap is how soon one thing must follow another for the two to be part of a stream. A
	// client that waits until an event has arrived everywhere before it fires the next one is
	// slower.
	BurstGap = 2 * time.Millisecond

	// BatchWindow is how long the parts of a stream are gathered. A single thing never waits.
	BatchWindow = 10 * time.Millisecond

	// batchSize is how many things are dealt with at once.
	batchSize = 16
)

// Pace is when a loop last dealt with what comes by a channel. It is for one goroutine.
type Pace[T any] struct {
	queue   <-chan T
	last    time.Time
	isBurst bool // more came while it last waited
}

// Of returns the pace of a loop that receives from queue.
func Of[T any](queue <-chan T) *Pace[T] { return &Pace[T]{queue: queue} }

// Call Wait when something was received. It returns when the loop should deal with that and
// all that is in the queue then, or when ctx ends: at once, unless the loop has just dealt
// with something. If nothing follows then, it waits no longer than Quick.
func (p *Pace[T]) Wait(ctx context.Context) {
	switch {
	case time.Since(p.last) >= BurstGap:
		p.isBurst = false
	case len(p.queue) >= batchSize:
	case p.isBurst:
		sleepBriefly(ctx, BatchWindow)
		p.isBurst = len(p.queue) > 0
	default:
		sleepBriefly(ctx, BurstGap)
		if p.isBurst = len(p.queue) > 0; p.isBurst {
			sleepBriefly(ctx, BatchWindow-BurstGap)
		}
	}
	p.last = time.Now()
}

func sleepBriefly(ctx context.Context, wait time.Duration) {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
