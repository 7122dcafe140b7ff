package runlog

import (
	"slices"
	"time"

	"github.com/secgossip/secgossip/handler/internal/capture"
)

// This file keeps the output of the active runs, the latest runs, and the runs that cause a warning.

// The limits of the output.
const (
	maxRecentOutputs = 64      // finished runs with their whole output
	maxFailedOutputs = 64      // runs that keep a short output, because they cause a warning
	maxFailedOfJob   = 16      // such runs of one job
	maxFailedSize    = 4 << 10 // bytes of each stream in a short output, and of all its notes
)

// Output holds the details of an attempt that the journal omits.
type Output struct {
	Begin      time.Time
	Duration   time.Duration
	HasStarted bool
	ExitCode   int    // -1 if the program has not exited by itself
	Error      string // why there is no exit code, or why exit code 0 is no success

	Stdout, Stderr capture.Output
	Notes          []string

	FailedAction string // name of the latest requested action that failed; usually empty
	ActionOutput []byte // last 4 KiB of the output of that action

	IsIncomplete bool `json:",omitzero"` // work was refused or killed, the run may need groups, or an action has failed
	HasHostNotes bool `json:",omitzero"` // the notes are only about the host or the user's groups, and quote no output

	// These fields stay in memory, because a command line or a payload may be confidential.
	Program string `json:"-"`
	Text    []byte `json:"-"` // an action's argument, or the first 512 bytes of the input

	IsActive  bool `json:"-"`
	IsFailure bool `json:"-"` // the output stays as long as its run causes a warning

	// Refresh, if not nil, sets the fields that still change.
	Refresh func(*Output) `json:"-"`
}

// IsDone reports whether the program has exited with 0, and has succeeded.
func (o Output) IsDone() bool { return o.HasStarted && !o.IsActive && o.Error == "" && o.ExitCode == 0 }

// readCurrent returns a copy of o that does not change any more.
func (o Output) readCurrent() *Output {
	if o.Refresh != nil {
		o.Refresh(&o)
	}
	return &o
}

// shorten returns a copy of o within maxFailedSize.
func (o Output) shorten() *Output {
	o.Stdout, o.Stderr = shortenStream(o.Stdout), shortenStream(o.Stderr)
	size := 0
	o.Notes = slices.DeleteFunc(slices.Clone(o.Notes), func(note string) bool {
		size += len(note)
		return size > maxFailedSize
	})
	return &o
}

// shortenStream removes the middle of a long stream. It keeps more of the end, which usually has the error.
func shortenStream(o capture.Output) capture.Output {
	const headSize = maxFailedSize / 4
	excess := len(o.Head) + len(o.Tail) - maxFailedSize
	if excess <= 0 {
		return o
	}
	text := o.Bytes()
	return capture.Output{
		Head:    slices.Clone(text[:headSize]),
		Tail:    slices.Clone(text[headSize+excess:]),
		Omitted: o.Omitted + int64(excess),
	}
}

// SetOutput attaches the output of a finished attempt to its job. Call it before End, so that a client that has the
// result also finds the output. The output of a new kind of failure is on disk when SetOutput returns.
func (l *Log) SetOutput(ref Ref, output *Output) {
	l.mu.Lock()
	l.setOutputLocked(ref, output)
	l.noteOutputLocked(ref)
	l.trimOutputsLocked()
	l.mu.Unlock()
	if output.IsFailure {
		l.failures.isOutdated.Store(true)
		l.saveFailures(false)
	}
}

func (l *Log) setOutputLocked(ref Ref, output *Output) {
	if e := l.records[ref.ID]; e != nil && e.FindJob(ref.Key) != nil {
		r := e.clone()
		r.FindJob(ref.Key).Output = output
		l.amendLocked(e, r)
	}
}

// noteOutputLocked records that a job has the newest output.
func (l *Log) noteOutputLocked(ref Ref) {
	ref.IsRepeat = false
	l.outputRefs = append(slices.DeleteFunc(l.outputRefs, func(other Ref) bool { return other == ref }), ref)
}

// ListWithOutput returns the runs that have an output, in the order in which they began or ended. An active run counts
// once its program has started.
func (l *Log) ListWithOutput() []Run {
	l.mu.Lock()
	runs := l.listWithOutputLocked()
	l.mu.Unlock()
	for i, run := range runs {
		runs[i].Output = run.Output.readCurrent()
	}
	return slices.DeleteFunc(runs, func(run Run) bool { return run.Output.IsActive && !run.Output.HasStarted })
}

func (l *Log) listWithOutputLocked() (runs []Run) {
	for _, ref := range l.outputRefs {
		if run, _ := l.findRunLocked(ref); run.Output != nil {
			runs = append(runs, run)
		}
	}
	return runs
}

// keepFailures returns the latest runs whose output explains a warning, newest first.
func keepFailures(runs []Run) (failures []Run) {
	counts := make(map[string]int)
	for _, run := range slices.Backward(runs) {
		isWanted := run.Output.IsFailure && (run.IsWarning || run.State.IsOpen())
		if isWanted && counts[run.Key] < maxFailedOfJob && len(failures) < maxFailedOutputs {
			counts[run.Key]++
			failures = append(failures, run)
		}
	}
	return failures
}

// trimOutputsLocked shortens or removes the output of older runs.
func (l *Log) trimOutputsLocked() {
	runs := l.listWithOutputLocked()
	failures, finishedCount := keepFailures(runs), 0
	l.outputRefs = l.outputRefs[:0]
	for _, run := range slices.Backward(runs) {
		if !run.Output.IsActive {
			finishedCount++
		}
		switch {
		case run.Output.IsActive, finishedCount <= maxRecentOutputs:
		case slices.ContainsFunc(failures, func(failure Run) bool { return failure.Ref() == run.Ref() }):
			l.setOutputLocked(run.Ref(), run.Output.shorten())
		default:
			l.setOutputLocked(run.Ref(), nil)
			continue
		}
		l.outputRefs = append(l.outputRefs, run.Ref())
	}
	slices.Reverse(l.outputRefs)
}
