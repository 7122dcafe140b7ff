package runlog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file imports the runs that earlier releases have stored outside the journal: the histories in the file of
// values, and the failures without a record. Each import can run again, until its file has been rewritten.

// earlierInterruption is the EarlierRun.Failure of an interrupted run.
const earlierInterruption = "interrupted: the agent or its host stopped"

// EarlierRun is an entry of a history in the file of values.
type EarlierRun struct {
	Name, ID, Client, Failure string
	Number                    uint64
	Text                      []byte
	Begin, End                time.Time // End is zero for an active run
	Count                     int
	IsEvent, IsStopped        bool
}

// ImportHistory adds a history of the job with a title to the table. runs must be oldest first.
func (l *Log) ImportHistory(title string, runs []EarlierRun) {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := KeyOfTitle(title, 0)
	for _, run := range runs {
		r := Record{
			ID: formatImportID(run.ID, key, run.Begin), Name: run.Name, Client: run.Client, LTime: run.Number,
			Jobs: []Job{run.toJob(key)},
		}
		if !run.IsEvent {
			r.Kind = kindValue
		}
		known := l.records[r.ID]
		if event := l.records[run.ID]; event != nil && event.LTime == run.Number && event.FindJob(key) != nil {
			known = event
		}
		if known != nil {
			r = known.clone()
		} else if run.End.IsZero() && !run.IsEvent {
			l.interrupted = append(l.interrupted, Ref{ID: r.ID, Key: key})
		}
		job := r.FindJob(key)
		r.Text, job.IsInHistory = run.Text, job.HasRun()
		l.importLocked(r)
	}
}

func (run EarlierRun) toJob(key string) Job {
	job := Job{
		Key: key, State: outcome.Failed, Reason: shortenReason(run.Failure), Retries: max(0, run.Count-1),
		Begin: run.Begin.UnixMilli(), End: cmp.Or(run.End, time.Now()).UnixMilli(),
	}
	switch {
	case run.End.IsZero(), run.Failure == earlierInterruption:
		job.State, job.Reason = outcome.Interrupted, ""
	case run.IsStopped:
		job.State = outcome.Stopped
	case run.Failure == "":
		job.State = outcome.Done
	}
	return job
}

// formatImportID returns the id for the record of an imported run. It differs from the event's id, because the other
// jobs of that event are not known.
func formatImportID(eventID, key string, begin time.Time) string {
	return fmt.Sprintf("%s//%x-%s", eventID, begin.UnixNano(), key)
}

func (l *Log) importLocked(r Record) {
	l.storeLocked(r)
	l.file.markChanged(r.ID)
	l.hasImports = true
}

// SyncImports stores the imported runs. Call it before their file is rewritten.
func (l *Log) SyncImports() error {
	l.mu.Lock()
	hasImports := l.hasImports
	l.mu.Unlock()
	if !hasImports {
		return nil
	}
	if err := l.SyncChanges(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hasImports = false
	return nil
}

// earlierFailure is an entry of the file of failures in any release. This release writes only Job and Run. Earlier
// releases wrote separate entries for a failure, for its run, and for the number of dropped events.
type earlierFailure struct {
	Job Ref
	Run *struct {
		Output
		Kind, EventID, Principal, Argument string
	}

	Event         string // such as "user:dump shop"
	At            time.Time
	Duration      time.Duration
	Why           string // empty if the run was interrupted, or exited with 0
	IsInterrupted bool
	Dropped       int
}

// convertFailuresLocked returns the outputs in the entries of a job. It imports the failures that have no record.
func (l *Log) convertFailuresLocked(key string, entries []earlierFailure) (outputs []savedOutput) {
	for _, entry := range entries {
		switch {
		case entry.Run != nil && entry.Job == (Ref{}) && entry.Run.Kind == kindValue:
			entry.Job = l.findImportedRunLocked(entry.Run.EventID, key)
		case entry.Run != nil:
		case entry.Dropped > 0:
			job := Job{Key: key, State: outcome.Dropped, Refusal: outcome.RefusedQueue, End: entry.At.UnixMilli()}
			job.Retries = entry.Dropped - 1
			if id := formatImportID("", key, entry.At); l.records[id] == nil {
				l.importLocked(Record{ID: id, Kind: "*", Jobs: []Job{job}})
			}
		default:
			isItsRun := func(other earlierFailure) bool { return other.Run != nil && other.Run.Begin.Equal(entry.At) }
			if i := slices.IndexFunc(entries, isItsRun); i >= 0 {
				entry.Run = entries[i].Run
			}
			if entry.Job == (Ref{}) {
				entry.Job = l.importFailureLocked(key, entry)
			}
		}
		if entry.Run != nil && entry.Job != (Ref{}) {
			outputs = append(outputs, savedOutput{entry.Job, &entry.Run.Output})
		}
	}
	return outputs
}

// findImportedRunLocked returns the latest run of a job for the event or the value with an id, or the zero Ref.
func (l *Log) findImportedRunLocked(id, key string) (ref Ref) {
	hasRun := func(r Record) bool { return r.EventID() == id && r.FindJob(key) != nil && r.FindJob(key).HasRun() }
	for _, e := range l.listLocked(hasRun) {
		ref = Ref{ID: e.ID, Key: key}
	}
	return ref
}

// importFailureLocked makes the record of a failure undone. It adds that record if it is missing.
func (l *Log) importFailureLocked(key string, failure earlierFailure) Ref {
	event, argument, _ := strings.Cut(failure.Event, " ")
	kind, name, _ := strings.Cut(event, ":")
	r := Record{Name: name, IsQuery: kind == "query"}
	if kind != "user" && !r.IsQuery {
		r.Kind = kind
	}
	if run := failure.Run; run != nil {
		r.ID, r.Client, argument = run.EventID, run.Principal, cmp.Or(run.Argument, argument)
	}
	known := l.records[formatImportID(r.ID, key, failure.At)]
	if r.ID != "" && !r.IsQuery {
		known = cmp.Or(known, l.records[l.findImportedRunLocked(r.ID, key).ID])
	}
	job := Job{
		Key: key, State: outcome.Failed, Argument: argument, Reason: shortenReason(failure.Why),
		Begin: failure.At.UnixMilli(), End: failure.At.Add(failure.Duration).UnixMilli(),
	}
	switch {
	case failure.IsInterrupted:
		job.State = outcome.Interrupted
	case failure.Why == "", r.IsQuery:
		job.State = outcome.Done
	}
	r.ID, r.Jobs = formatImportID(r.ID, key, failure.At), []Job{job}
	if known != nil {
		r = known.clone()
	}
	if own := r.FindJob(key); own.State == outcome.Done {
		own.HasWarning, own.Reason = true, job.Reason
	}
	if r.IsEvent() && r.Input == nil {
		r.Input = &outcome.Input{Payload: []byte(argument)}
	}
	l.importLocked(r)
	return Ref{ID: r.ID, Key: key}
}
