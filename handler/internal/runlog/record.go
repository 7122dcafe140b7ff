// Package runlog holds the table of a host's runs. It has one record for each event, query, member event and epoch
// event, and for each attempt to apply a value. A record holds the state of each job, and the output of recent runs.
// All results, lists and warnings follow from [Log.List].
//
// These rules keep the records of events true after any crash:
//
//  1. A program starts only after its start is on disk. So no job has begun without a record.
//  2. The network process keeps an event as long as a job may start for it. So each waiting job gets its event again
//     after a restart, or a notice that the event has become invalid.
//  3. A record stays as long as its event can be delivered again.
//  4. If a record may be missing or outdated, the state of a job is Unknown, and the job does not start.
//
// docs/internals/records.md specifies the files.
package runlog

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// kindValue is the Record.Kind of a value.
const kindValue = "set"

// Record describes an event, a query or an attempt to apply a value. Times are in Unix milliseconds.
type Record struct {
	ID        string `json:",omitzero"` // in hex; see Ref
	Kind      string `json:",omitzero"` // as in a filter; empty for a user event and a query
	IsQuery   bool   `json:",omitzero"`
	Name      string `json:",omitzero"`
	Client    string `json:",omitzero"`
	ClientKey []byte `json:",omitzero"`
	LTime     uint64 `json:",omitzero"` // also about the time at which the event was fired
	Expires   int64  `json:",omitzero"`
	IsLate    bool   `json:",omitzero"` // a later event of this name came first

	Targets *outcome.Targets `json:",omitzero"` // nil if they are not known

	// Input is nil unless a job needs it. See needsInput.
	Input *outcome.Input `json:",omitzero"`

	// Text holds the first 512 bytes of a value, or of the payload of an event with Job.IsInHistory.
	Text []byte `json:",omitzero"`

	// Replaces is the id of the previous attempt for a value. See FoldRetry.
	Replaces string `json:",omitzero"`

	// Jobs is empty if the event had no job on this host. The first delivery decides which jobs an event has.
	Jobs []Job `json:",omitzero"`

	// HasUnnamedJobs is true for a converted record whose jobs are decided at the next delivery.
	HasUnnamedJobs bool `json:",omitzero"`
}

// Job is the state of one job for one record. Times are in Unix milliseconds.
type Job struct {
	Key      string `json:",omitzero"` // see Candidate.Key; empty if the job is not known
	State    outcome.State
	Argument string          `json:",omitzero"` // the checked argument of an action
	Begin    int64           `json:",omitzero"`
	End      int64           `json:",omitzero"`
	Reason   string          `json:",omitzero"` // such as "exit code 2"
	Refusal  outcome.Refusal `json:",omitzero"`

	// CanRepeat is true during the first attempt of an idempotent job.
	CanRepeat bool `json:",omitzero"`

	// HasWarning is true if a successful run may not have done all of its work.
	HasWarning bool `json:",omitzero"`

	// IsRelease is true for a release or a coalescing event. For this job, such events of a name replace each other,
	// whatever their payloads.
	IsRelease bool `json:",omitzero"`

	// IsSettled is true if the job has not done its work, and a later run or value has made that work needless.
	IsSettled bool `json:",omitzero"`

	// IsDismissed is true if a client has ended the warning about the job's undone work.
	IsDismissed bool `json:",omitzero"`

	// IsSkipped is true if the job has dropped a release, because a later event had another payload.
	IsSkipped bool `json:",omitzero"`

	// IsInHistory is true if the run belongs to the history of a value. See trimHistoriesLocked.
	IsInHistory bool `json:"HoldsInput,omitzero"`

	// Retries is the number of earlier failures that this entry also stands for.
	Retries int `json:",omitzero"`

	// The journal omits these fields, so a restart resets them.
	HasNotes   bool    `json:"-"` // a successful run has notes
	IsTimedOut bool    `json:"-"` // the run was killed at its time limit
	Output     *Output `json:"-"` // nil unless the run is active, is recent or causes a warning

	isClaimed  bool          // this process has queued the job
	isLaunched bool          // the kernel has executed the program
	waitedAs   outcome.State // the state before Begun
}

// Name returns the name of the job, or "" if it has none.
func (j Job) Name() string {
	if strings.HasPrefix(j.Key, "=") {
		return ""
	}
	return j.Key
}

// HasRun reports whether the program of the job has started, or may have started.
func (j Job) HasRun() bool {
	switch j.State {
	case outcome.Begun, outcome.Requeued, outcome.Done, outcome.Failed, outcome.Interrupted, outcome.Unknown:
		return true
	}
	return j.Begin != 0
}

// needsEvent reports whether the job may still start, now or after a restart.
func (j Job) needsEvent() bool {
	return j.State.IsWaiting() || (j.State == outcome.Begun && (j.CanRepeat || !j.isLaunched))
}

// end sets a final state.
func (j *Job) end(state outcome.State) {
	j.State = state
	j.End = time.Now().UnixMilli()
	j.CanRepeat = false
}

// deny ends a waiting job. If its first attempt has begun, the job counts as interrupted instead.
func (j *Job) deny(state outcome.State) {
	switch j.State {
	case outcome.Queued:
		j.end(state)
	case outcome.Requeued:
		j.end(outcome.Interrupted)
	}
}

// IsEvent reports whether r describes a user event.
func (r Record) IsEvent() bool { return r.Kind == "" && !r.IsQuery }

// IsValue reports whether r describes an attempt to apply a value.
func (r Record) IsValue() bool { return r.Kind == kindValue }

// KindName returns the kind of r as a filter has it, such as "user" or "member-join".
func (r Record) KindName() string {
	if r.IsQuery {
		return "query"
	}
	return cmp.Or(r.Kind, "user")
}

// EventID returns the id of the event, in hex.
func (r Record) EventID() string {
	id, _, _ := strings.Cut(r.ID, "/")
	return id
}

// ownID returns the id of the record if another client has used the event's id first.
func (r Record) ownID() string { return r.EventID() + "/" + r.Client }

// Has reports whether a job is in one of the states.
func (r Record) Has(states ...outcome.State) bool {
	return slices.ContainsFunc(r.Jobs, func(j Job) bool { return slices.Contains(states, j.State) })
}

// IsOpen reports whether a job has not ended.
func (r Record) IsOpen() bool {
	return slices.ContainsFunc(r.Jobs, func(j Job) bool { return j.State.IsOpen() })
}

// isForBatch reports whether r stands for the events of a batch that had no job. It would also answer for an event
// whose own record is gone, so it must not outlast another record of its batch.
func (r Record) isForBatch() bool { return len(r.Jobs) == 0 }

// needsInput reports whether a job is open or undone.
func (r Record) needsInput() bool { return r.IsOpen() || r.hasUndoneJob() }

// needsEvent reports whether the network process must keep the signed message of r.
func (r Record) needsEvent() bool { return r.Kind == "" && slices.ContainsFunc(r.Jobs, Job.needsEvent) }

// isWorthWriting reports whether the journal needs the present state of r. So a member event costs no write unless it
// fails, and a query costs only the write of its start.
func (r Record) isWorthWriting() bool {
	return r.IsEvent() || r.hasUndoneJob() || (r.IsQuery && r.Has(outcome.Begun)) ||
		(r.IsValue() && slices.ContainsFunc(r.Jobs, Job.HasRun))
}

// FindJob returns the job with a key, or nil.
func (r Record) FindJob(key string) *Job {
	i := slices.IndexFunc(r.Jobs, func(j Job) bool { return j.Key == key })
	if i < 0 {
		return nil
	}
	return &r.Jobs[i]
}

// idLength is the number of hex digits in the id of an event.
const idLength = 32
