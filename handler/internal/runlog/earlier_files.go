package runlog

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file converts the journal of early releases:
//
//   - FileName has a binary entry with a hash for each started run.
//   - outcomesFile has the counts of each event, but not the names of its jobs.
//   - unfinishedFolder has a trace of each active run, and each event that a job must run again.
//
// The conversion only reads. The old data stays until a rewrite has stored the records. So the conversion needs no free
// space, and can run again.

const (
	outcomesFile     = "outcomes"
	unfinishedFolder = "unfinished"
)

// earlierFiles is the converted data.
type earlierFiles struct {
	header       header
	size         int64 // of the binary entries
	isDamaged    bool
	hasFiles     bool // outcomesFile or a trace exists
	records      []Record
	storedEvents []StoredEvent
}

// StoredEvent is an event that an earlier release has stored for one job, and that no process delivers again.
type StoredEvent struct {
	Ref     Ref
	Event   json.RawMessage // a handler.Event
	expires time.Time
	path    string
}

func readEarlierFiles(folder string, journal []byte) (old earlierFiles, err error) {
	old.readJournal(journal)
	outcomes, err := os.ReadFile(filepath.Join(folder, outcomesFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return old, err
	}
	old.hasFiles = err == nil
	for text := range strings.Lines(string(outcomes)) {
		if r, ok := convertOutcome(text); ok {
			old.records = append(old.records, r)
		}
	}
	files, err := os.ReadDir(filepath.Join(folder, unfinishedFolder))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return old, err
	}
	for _, file := range files {
		old.hasFiles = true
		if ext := filepath.Ext(file.Name()); !file.Type().IsRegular() || (ext != ".json" && ext != ".run") {
			continue
		}
		if err := old.readUnfinished(filepath.Join(folder, unfinishedFolder, file.Name())); err != nil {
			return old, err
		}
	}
	slices.SortStableFunc(old.storedEvents, func(a, b StoredEvent) int { return a.expires.Compare(b.expires) })
	return old, nil
}

// convertOutcome converts a line of this form:
//
//	ID WAITING RUNS FAILURES DROPPED REMOVED MISSED EXPIRES [NAME LTIME IS-LATE HAS-BEGUN [HANDLERS]]
func convertOutcome(text string) (r Record, ok bool) {
	const requiredFields, fieldsWithName, maxJobs = 8, 12, 1024
	const missedUnknown = 2 // as MISSED, it means that the host could not prove whether a run began
	var o struct{ WaitingCount, Runs, Failures, DroppedCount, RemovedCount, MissedCount uint32 }
	var haveAllBegun bool
	count, _ := fmt.Sscanf(text, "%s %d %d %d %d %d %d %d %s %d %t %t", &r.ID, &o.WaitingCount, &o.Runs, &o.Failures,
		&o.DroppedCount, &o.RemovedCount, &o.MissedCount, &r.Expires, &r.Name, &r.LTime, &r.IsLate, &haveAllBegun)
	if count < fieldsWithName {
		r.Name, r.LTime = "", 0
	}
	r.Expires *= 1000
	add := func(state outcome.State, jobs uint32) {
		r.Jobs = append(r.Jobs, slices.Repeat([]Job{{State: state}}, int(min(jobs, maxJobs)))...)
	}
	successes := o.Runs - min(o.Runs, o.Failures)
	switch {
	case o.MissedCount == missedUnknown:
		add(outcome.Unknown, 1)
		successes = 0
	case o.MissedCount > 0 && successes > 0:
		add(outcome.Interrupted, 1)
		successes--
	case o.MissedCount > 0:
		add(outcome.Expired, 1)
	}
	add(outcome.Done, successes)
	add(outcome.Failed, o.Failures)
	add(outcome.Dropped, o.DroppedCount)
	add(outcome.Removed, o.RemovedCount)
	if haveAllBegun {
		add(outcome.Interrupted, o.WaitingCount)
	} else {
		add(outcome.Queued, o.WaitingCount)
		r.HasUnnamedJobs = o.WaitingCount > 0
	}
	return r, count >= requiredFields && len(r.ID) == idLength && len(r.Jobs) > 0
}

// unfinishedRun is the content of a file in unfinishedFolder.
type unfinishedRun struct {
	Handler     string // see Candidate.Title
	ProgramRank int
	Argument    string
	NotRun      bool // the program could not be executed
	Event       json.RawMessage
}

// readUnfinished gives one job of a record its name and its state. It ignores a file that a crash has left incomplete.
func (old *earlierFiles) readUnfinished(path string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var run unfinishedRun
	var event struct {
		Kind, Name, Principal, EventID string
		LTime                          uint64
		Expires                        time.Time
		Payload                        []byte
	}
	if json.Unmarshal(content, &run) != nil || json.Unmarshal(run.Event, &event) != nil {
		return nil
	}
	if event.Kind != "user" || event.EventID == "" {
		return nil
	}
	r := Record{ID: event.EventID, Name: event.Name, LTime: event.LTime, HasUnnamedJobs: true}
	for _, earlierLine := range old.records {
		if earlierLine.ID == r.ID {
			r = earlierLine
		}
	}
	job := Job{Key: KeyOfTitle(run.Handler, run.ProgramRank), State: outcome.Begun, Argument: run.Argument}
	if filepath.Ext(path) == ".json" {
		job.State = outcome.Requeued
		if run.NotRun {
			job.State = outcome.Queued
		}
		r.Expires = event.Expires.UnixMilli()
		r.Input = outcome.NewInput(event.Payload, sha256.Sum256(event.Payload), len(event.Payload))
		old.storedEvents = append(old.storedEvents, StoredEvent{
			Ref: Ref{ID: r.ID, Key: job.Key}, Event: run.Event, expires: event.Expires, path: path,
		})
	}
	r.Jobs = slices.Clone(r.Jobs)
	isOpenSlot := func(j Job) bool {
		return j.Key == "" && (j.State == outcome.Queued || j.State == outcome.Interrupted)
	}
	switch i, known := slices.IndexFunc(r.Jobs, isOpenSlot), r.FindJob(job.Key); {
	case known != nil && job.State == outcome.Begun: // the event was still stored, so the program has not started again
		return nil
	case known != nil:
		*known = job
	case i >= 0:
		r.Jobs[i] = job
	case r.HasUnnamedJobs || job.State.IsWaiting():
		r.Jobs = append(r.Jobs, job)
	default: // a power cut has restored the trace of a run that has a result
		return nil
	}
	old.records = append(old.records, r)
	return nil
}

// KeyOfTitle returns the key of the job with a title. The title of a handler without a name is FILTERS=PROGRAM, with a
// suffix such as " #2" for a duplicate.
func KeyOfTitle(title string, rank int) string {
	_, program, isUnnamed := strings.Cut(title, "=")
	if !isUnnamed {
		return title
	}
	return Candidate{Program: regexp.MustCompile(` #[0-9]+$`).ReplaceAllString(program, ""), Rank: rank}.Key()
}

// TakeStoredEvents returns the stored events whose jobs are still waiting, oldest first. The caller must queue or drop
// each job. A second call returns nothing.
func (l *Log) TakeStoredEvents() (all []StoredEvent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, stored := range l.stored {
		e := l.records[stored.Ref.ID]
		if e == nil {
			continue
		}
		r := e.clone()
		if stored.Ref = r.claimJob(stored.Ref.Key); stored.Ref != (Ref{}) {
			l.storeLocked(r)
			all = append(all, stored)
		}
	}
	return all
}

// isUnneededLocked reports whether no job can still start for a stored event.
func (l *Log) isUnneededLocked(s StoredEvent) bool {
	return l.neededJobs[outcome.BatchOf(s.Ref.ID)] == 0
}

// removeEarlierFilesLocked removes the converted files, except the events that a job still needs. It ignores errors,
// because the next start then converts the files again. Call it only if the file of records has replaced them.
func (l *Log) removeEarlierFilesLocked() {
	l.stored = slices.DeleteFunc(l.stored, l.isUnneededLocked)
	_ = os.Remove(filepath.Join(l.config.Folder, outcomesFile))
	folder := filepath.Join(l.config.Folder, unfinishedFolder)
	files, _ := os.ReadDir(folder)
	for _, file := range files {
		path := filepath.Join(folder, file.Name())
		if !slices.ContainsFunc(l.stored, func(s StoredEvent) bool { return s.path == path }) {
			_ = os.Remove(path)
		}
	}
	_ = os.Remove(folder)
}

// pruneEarlierLocked schedules a rewrite that drops the converted data which is no longer needed.
func (l *Log) pruneEarlierLocked() {
	const maxEventLife = time.Hour + clockTolerance
	if l.header.Earlier != nil && time.Since(l.openedAt) > maxEventLife {
		l.header.Earlier = nil
		l.file.needsRewrite = true
	}
	if slices.ContainsFunc(l.stored, l.isUnneededLocked) {
		l.file.needsRewrite = true
	}
}
