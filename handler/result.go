package handler

import (
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/secgossip/secgossip/handler/internal/sandbox"
)

// ErrLate says that there was no run because the time of its query was over.
var ErrLate = errors.New("not run: the time of the query is over")

// Why a handler will never run for an event that waited for it: see Config.OnDrop.
var (
	// ErrDropped says that more events waited than the handler's queue holds.
	ErrDropped = errors.New("not run: the queue of the handler was full")
	// ErrRemoved says that a reload has removed the handler.
	ErrRemoved = errors.New("not run: the handler was removed")
)

// RemovedHandler is the number of every handler that a reload has removed.
const RemovedHandler = maxHandlers

// Result is what became of one run.
type Result struct {
	Handler int    // number of the handler: its place in Config.Specs, or RemovedHandler
	Program string // absolute path
	Event   Event

	// Started says that the program itself ran. If it is false, Err says
	// why nothing of the program was executed.
	Started bool

	// ExitCode is the program's, or -1 if it did not exit by itself.
	ExitCode int

	// Err says why there is no exit code: not started, ErrTimeout,
	// ErrClosed, or the signal that ended it. A program that ran and exited
	// with 1 has no Err.
	Err error

	Begin        time.Time
	Duration     time.Duration
	wasPreforked bool             // its shim was started before the event
	signal       syscall.Signal   // which ended the program; 0: none did
	counters     *handlerCounters // the handler's

	Stdout Output
	Stderr Output

	// Notes say what did not come about in the run although it may have exited with 0, such
	// as a write that was refused, each with what would allow it.
	Notes        []string
	isIncomplete bool // some of them are about work that was refused or ended

	failedAction string // the first action of the run that did not end with 0; empty: none

	// answer is all of standard output of a run for a query, nil if that was more
	// than MaxAnswer. No history keeps it.
	answer []byte
}

// resultOf is what became of a run, without what the sandbox does not know.
func resultOf(r sandbox.Result) Result {
	notes, undone := collectNotes(r)
	return Result{
		Started: r.Started, ExitCode: r.ExitCode, Err: r.Err, Stdout: r.Stdout, Stderr: r.Stderr,
		wasPreforked: r.Preforked, signal: r.Signal, answer: r.Whole, Notes: notes, isIncomplete: undone,
	}
}

// Done reports whether the program ran and exited with 0.
func (r Result) Done() bool { return r.Started && r.Err == nil && r.ExitCode == 0 }

// wasInterrupted reports whether the program was ended by a signal that stops programs: by
// itself, or as a shell says it of one that it has started.
func (r Result) wasInterrupted() bool {
	const shell = 128
	for _, signal := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGKILL, syscall.SIGTERM} {
		if r.signal == signal || r.ExitCode == shell+int(signal) {
			return true
		}
	}
	return false
}

// eventError says that no handler can be run for an event, on whatever host.
type eventError struct{ error }

func (e *eventError) Unwrap() error { return e.error }

// isRetryable reports whether nothing of the program has run for a reason that may
// pass: its program is not there, a disk is full, the host has no room for a process.
func (r Result) isRetryable() bool {
	if _, unfit := errors.AsType[*eventError](r.Err); unfit || r.Started {
		return false
	}
	return !errors.Is(r.Err, ErrRepeated) && !errors.Is(r.Err, ErrClosed) && !errors.Is(r.Err, ErrLate) && !errors.Is(r.Err, ErrUnsupported)
}

// historyLength is how many results are kept for operators to look at.
const historyLength = 64

// history is a ring of the latest results.
type history struct {
	mu      sync.Mutex
	results [historyLength]Result
	next    int
	length  int
}

// add keeps r without what only the run needed. Payloads of 1 MiB each would
// add 64 MiB to the 8 MiB of output.
func (h *history) add(r Result) {
	r.Event.Payload, r.Event.Members, r.Event.SelfTags = nil, nil, nil
	r.answer = nil
	h.mu.Lock()
	defer h.mu.Unlock()
	h.results[h.next] = r
	h.next = (h.next + 1) % historyLength
	h.length = min(h.length+1, historyLength)
}

// listResults returns the results, oldest first.
func (h *history) listResults() []Result {
	h.mu.Lock()
	defer h.mu.Unlock()
	list := make([]Result, 0, h.length)
	for i := range h.length {
		list = append(list, h.results[(h.next-h.length+i+historyLength)%historyLength])
	}
	return list
}
