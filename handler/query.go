package handler

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// Answer is what the handlers of this node have to say to one query.
type Answer struct {
	QueryID string // the EventID of the query
	Output  []byte // standard output of the handler that was first; nil if Found is false
	Found   bool   // false: no handler has an answer, and none will have
	Failure string // how a handler failed, if Found is false; empty: none has anything to say
}

// MaxAnswer is the longest answer to a query in bytes. Of a handler that answers
// queries so much of standard output is held while it runs.
const MaxAnswer = 1 << 20

// maxQueryRuns bounds the queries that handlers run for: as many as there is room
// for in the queues of a dozen handlers.
const maxQueryRuns = 4096

// queryRuns waits for the handlers that run for each query. The first output counts,
// as in Serf. The methods do nothing for events that are no queries.
type queryRuns struct {
	onAnswer func(Answer)                    // nil: nobody asks
	onDelay  func(queryID string, busy bool) // nil: the same
	logger   *slog.Logger

	mu      sync.Mutex
	pending map[string]*queryRun // by the query's id
}

type queryRun struct {
	handlers int // that have not ended
	waiting  int // of these, that have not begun
	deadline time.Time
	failure  string      // of the first that failed
	halfTime *time.Timer // nil: the query has no deadline
}

func newQueryRuns(config Config) *queryRuns {
	q := &queryRuns{onAnswer: config.OnAnswer, onDelay: config.OnDelay, logger: config.Logger, pending: make(map[string]*queryRun)}
	if q.logger == nil {
		q.logger = slog.New(slog.DiscardHandler)
	}
	return q
}

// expectRuns notes how many handlers there are for a query.
func (q *queryRuns) expectRuns(e Event, handlers int) {
	if q.onAnswer == nil || e.Kind != KindQuery {
		return
	}
	q.mu.Lock()
	if len(q.pending) >= maxQueryRuns {
		for id, run := range q.pending {
			if time.Now().After(run.deadline) {
				q.forgetLocked(id)
			}
		}
	}
	answer := Answer{QueryID: e.EventID}
	if full := len(q.pending) >= maxQueryRuns; full && handlers > 0 {
		answer.Failure, handlers = "too many queries at once", 0
	}
	if handlers > 0 {
		run := &queryRun{handlers: handlers, waiting: handlers, deadline: e.Deadline}
		if q.onDelay != nil && !e.Deadline.IsZero() {
			// The asking client stops waiting earlier than this node, by the time that the query took to get here.
			run.halfTime = time.AfterFunc(time.Until(e.Deadline)/2, func() { q.reportDelay(e.EventID, run) })
		}
		q.pending[e.EventID] = run
	}
	q.mu.Unlock()
	if handlers == 0 {
		q.onAnswer(answer)
	}
}

func (q *queryRuns) forgetLocked(id string) {
	if run := q.pending[id]; run != nil && run.halfTime != nil {
		run.halfTime.Stop()
	}
	delete(q.pending, id)
}

// reportDelay says that half of the time for an answer has passed without one.
func (q *queryRuns) reportDelay(id string, run *queryRun) {
	q.mu.Lock()
	late, busy := q.pending[id] == run, run.waiting == run.handlers
	q.mu.Unlock()
	if late {
		q.onDelay(id, busy)
	}
}

// noteBegunRun says that a handler runs for e now.
func (q *queryRuns) noteBegunRun(e Event) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if run := q.pending[e.EventID]; run != nil && e.Kind == KindQuery {
		run.waiting--
	}
}

// noteResult takes what a run has brought.
func (q *queryRuns) noteResult(r Result) {
	if r.Event.Kind != KindQuery || q.onAnswer == nil {
		return
	}
	switch {
	case !r.Done():
		q.noteEndedRun(r.Event, r.failure())
		return
	case r.Stdout.Omitted == 0 && len(r.Stdout.Head) == 0:
		q.noteEndedRun(r.Event, "")
		return
	case r.answer == nil:
		q.logger.Warn("output of a handler has more than 1 MiB and answers no query", "program", r.Program)
		q.noteEndedRun(r.Event, "its output has more than 1 MiB")
		return
	}
	q.mu.Lock()
	first := q.pending[r.Event.EventID] != nil
	q.forgetLocked(r.Event.EventID)
	q.mu.Unlock()
	if first {
		q.onAnswer(Answer{QueryID: r.Event.EventID, Output: r.answer, Found: true})
	}
}

// failure says how a run failed, in words for whoever asks: nothing of this host is in them.
func (r Result) failure() string {
	switch {
	case errors.Is(r.Err, ErrTimeout):
		return "ended by its time limit"
	case errors.Is(r.Err, ErrClosed):
		return "ended with the agent"
	case !r.Started:
		return "it could not start"
	case r.signal != 0:
		return fmt.Sprintf("signal %d", int(r.signal))
	}
	return fmt.Sprintf("exit code %d", r.ExitCode)
}

// noteDroppedRun says that a handler will never run for e, and why.
func (q *queryRuns) noteDroppedRun(e Event, failure string) {
	q.noteBegunRun(e)
	q.noteEndedRun(e, failure)
}

// noteEndedRun says that one handler has nothing to say to e, or how it failed.
func (q *queryRuns) noteEndedRun(e Event, failure string) {
	if e.Kind != KindQuery || q.onAnswer == nil {
		return
	}
	q.mu.Lock()
	last := false
	if run := q.pending[e.EventID]; run != nil {
		if run.failure == "" {
			run.failure = failure
		}
		failure = run.failure
		if run.handlers--; run.handlers == 0 {
			last = true
			q.forgetLocked(e.EventID)
		}
	}
	q.mu.Unlock()
	if last {
		q.onAnswer(Answer{QueryID: e.EventID, Failure: failure})
	}
}
