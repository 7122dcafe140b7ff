package handler

import "sync/atomic"

// handlerCounters is what a handler has done. It goes on when a reload changes the handler.
type handlerCounters struct {
	runs           atomic.Uint64
	failures       atomic.Uint64
	preforkedRuns  atomic.Uint64
	recentFailures failures
}

// Totals are sums over all handlers since New, with those that a reload has removed. They never fall.
type Totals struct {
	Runs     uint64 // finished, failures included
	Failures uint64
	Dropped  uint64 // events lost because a queue was full
}

// Totals returns the sums so far.
func (r *Runner) Totals() Totals {
	return Totals{r.runs.Load(), r.failures.Load(), r.dropped.Load()}
}
