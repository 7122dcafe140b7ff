package runlog

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file decides which jobs an event has.

// Delivery is a user event or a query that has reached the runner.
type Delivery struct {
	Record // without Jobs

	// IsFromLog is true if the network process accepted the event before the last restart.
	IsFromLog bool

	// Order is nil if the event cannot be late, because no job will run for it.
	Order *Order
}

// Candidate is a job of the current settings that matches an event.
type Candidate struct {
	Name    string // empty for a handler without a name
	Title   string // the name, or else the filters and the program
	Program string
	Rank    int // number of earlier candidates with the same program

	Argument     string
	IsIdempotent bool
	IsRelease    bool // see Job.IsRelease

	// StoppedBy is the client whose stop covers the event, or "". Only EndUndelivered uses it.
	StoppedBy string
}

// Key identifies the job in a record. It is the name, or else a hash of the program, because a command line may be long
// or secret. No name contains "=".
func (c Candidate) Key() string {
	if c.Name != "" {
		return c.Name
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%d", c.Program, c.Rank))
	return fmt.Sprintf("=%x", sum[:6])
}

func (c Candidate) newJob() Job {
	return Job{Key: c.Key(), State: outcome.Queued, Argument: c.Argument, IsRelease: c.IsRelease}
}

// Ref identifies one job of one record. The zero value identifies no job.
type Ref struct {
	// ID is the id of the event. A slash and a suffix follow unless it is the first user event with that id.
	ID  string
	Key string

	// IsRepeat is true for the second attempt of an idempotent job.
	IsRepeat bool `json:"-"`
}

// Deliver records the arrival of an event. It returns a Ref for each candidate. The Ref is zero if the job must not be
// queued, because it has begun, has ended or is already in its queue.
func (l *Log) Deliver(d Delivery, candidates []Candidate) []Ref {
	refs := make([]Ref, len(candidates))
	l.changeDelivered(d, candidates, func(r *Record) {
		for i, c := range candidates {
			refs[i] = r.claimJob(c.Key())
		}
	})
	return refs
}

// Queue adds a record for a value, a member event or an epoch event, and returns a Ref for each candidate. r.ID may be
// empty, and need not be unique.
func (l *Log) Queue(r Record, candidates []Candidate) (refs []Ref) {
	if len(candidates) == 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	r.ID = fmt.Sprintf("%s//%x-%x", r.ID, l.openedAt.UnixNano(), l.changeCount)
	for _, c := range candidates {
		r.Jobs = append(r.Jobs, c.newJob())
		refs = append(refs, r.claimJob(c.Key()))
	}
	l.storeLocked(r)
	return refs
}

// Reassign matches a queued job with the candidates of new settings, by the same rule as a restart. Like Deliver, it
// returns a Ref for each candidate, which is zero unless the caller must queue that job.
func (l *Log) Reassign(ref Ref, candidates []Candidate) []Ref {
	refs := make([]Ref, len(candidates))
	l.changeRecord(ref, func(r *Record, job *Job) {
		job.isClaimed = false
		r.matchJobs(candidates)
		for i, c := range candidates {
			refs[i] = r.claimJob(c.Key())
		}
	})
	return refs
}

// claimJob marks a waiting job as queued in this process.
func (r *Record) claimJob(key string) Ref {
	job := r.FindJob(key)
	if job == nil || !job.isUnclaimed() {
		return Ref{}
	}
	job.isClaimed = true
	return Ref{ID: r.ID, Key: key, IsRepeat: job.State == outcome.Requeued}
}

// EndUndelivered ends the jobs that wait for an event which will not be delivered, and returns the record.
func (l *Log) EndUndelivered(d Delivery, candidates []Candidate, why outcome.State, reason string) Record {
	return l.changeDelivered(d, candidates, func(r *Record) {
		if !l.isLoaded || (l.records[r.ID] == nil && l.mayBePrunedLocked(d)) {
			why, reason = outcome.Unknown, ""
		}
		for _, c := range candidates {
			job := r.FindJob(c.Key())
			if c.StoppedBy != "" && why != outcome.Unknown && job != nil && job.isUnclaimed() {
				job.stopWaiting(c.StoppedBy)
			}
		}
		r.denyJobs(why, reason)
	})
}

func (r *Record) denyJobs(why outcome.State, reason string) {
	for i, job := range r.Jobs {
		if job.isUnclaimed() {
			r.Jobs[i].deny(why)
			r.Jobs[i].Reason = reason
		}
	}
}

// EndUnverified ends the waiting jobs of an event or a batch that has failed its verification. Only the id, the Lamport
// time and IsFromLog of d are set. They are unverified, so they never replace a record. why is outcome.Stalled if the
// work of these jobs counts as undone, and otherwise outcome.Dropped.
func (l *Log) EndUnverified(d Delivery, why outcome.State, reason string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	batch := outcome.BatchOf(d.ID)
	mayHaveRunEarlier := d.IsFromLog && l.header.Earlier != nil // without its client, no run of the event is found
	if l.records[d.ID] == nil && l.records[batch] == nil {
		r := d.Record
		r.Jobs = []Job{{State: outcome.Dropped, Reason: shortenReason(reason)}}
		isUncovered := time.UnixMilli(int64(d.LTime)).Before(l.oldestCoveredLocked())
		if l.mayLackRecordLocked(d) || l.mayBePrunedLocked(d) || mayHaveRunEarlier || isUncovered {
			r.Jobs[0] = Job{State: outcome.Unknown}
		}
		l.storeLocked(r)
	}
	for last := 0; last < 256 && l.neededJobs[batch] > 0; last++ {
		if e := l.records[fmt.Sprintf("%s%02x", batch, last)]; e != nil && e.IsOpen() {
			r := e.clone()
			if r.HasUnnamedJobs && mayHaveRunEarlier {
				r.denyJobs(outcome.Unknown, "")
			}
			r.denyJobs(why, shortenReason(reason))
			r.HasUnnamedJobs = false
			l.storeLocked(r)
		}
	}
	l.file.writeChanges(l)
}

// RecordNoJob records that an event or a batch has no job on this host. name is empty if the event selects other hosts.
func (l *Log) RecordNoJob(id, name string, targets outcome.Targets) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.storeLocked(Record{ID: outcome.BatchOf(id), Name: name, Targets: &targets})
	l.file.writeChanges(l)
}

// changeDelivered matches the jobs of an event with the candidates, applies change, and stores the record.
func (l *Log) changeDelivered(d Delivery, candidates []Candidate, change func(*Record)) Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	if d.IsFromLog {
		l.resumedAt = time.Now() // a long queue takes time to return
	}
	r, isKnown := l.findRecordLocked(d.Record)
	switch {
	case !isKnown && l.mayLackRecordLocked(d):
		r.Jobs = []Job{{State: outcome.Unknown}}
	case !isKnown, r.HasUnnamedJobs:
		l.header.Earlier.nameJobs(&r, candidates)
	default:
		r.matchJobs(candidates)
	}
	if d.Order != nil && !isKnown {
		r.IsLate = l.latest.addArrival(r, *d.Order, time.Now())
	}
	change(&r)
	if len(r.Jobs) > 0 {
		l.storeLocked(r)
	} else if !r.IsQuery {
		l.storeLocked(Record{ID: outcome.BatchOf(r.ID), Name: r.Name, Targets: r.Targets})
	}
	l.file.writeChanges(l)
	return r
}

// findRecordLocked returns a copy of the record of an event. If there is none, it returns a record without jobs.
func (l *Log) findRecordLocked(event Record) (r Record, isKnown bool) {
	// An id may be wholly random. A client that copies such an id must not suppress another client's event.
	ownID := event.ownID()
	switch first := l.records[event.ID]; {
	case event.IsQuery:
		event.ID = ownID + "/query"
	case l.records[ownID] != nil, first != nil && first.Client != "" && first.Client != event.Client:
		event.ID = ownID
	}
	e := l.records[event.ID]
	if e == nil {
		return event, false
	}
	if e.isReplacedBy(event) {
		l.keepInHistoryLocked(e.Record)
		return event, false
	}
	event.Jobs = slices.Clone(e.Jobs)
	event.IsLate = e.IsLate
	event.Text = e.Text
	if !e.IsOpen() || e.Input != nil { // a second delivery must not revive a settled event
		event.Input = e.Input
	}
	event.Targets = cmp.Or(event.Targets, e.Targets)
	event.HasUnnamedJobs = e.HasUnnamedJobs
	return event, true
}

// keepInHistoryLocked copies a record whose id is used again, so that a client cannot erase its own run.
func (l *Log) keepInHistoryLocked(r Record) {
	if !r.IsQuery && slices.ContainsFunc(r.Jobs, Job.HasRun) {
		r.ID = fmt.Sprintf("%s/%d", r.ownID(), r.Expires)
		l.storeLocked(r)
		for _, job := range r.Jobs {
			l.noteOutputLocked(Ref{ID: r.ID, Key: job.Key})
		}
	}
}

// isReplacedBy reports whether a client has used the id again, after its first event had expired.
func (e *entry) isReplacedBy(event Record) bool {
	return e.Client != "" && !e.IsOpen() && event.Expires > e.Expires && time.Now().UnixMilli() > e.Expires
}

// mayLackRecordLocked reports whether a job may have begun for an event, although the event has no record.
func (l *Log) mayLackRecordLocked(d Delivery) bool {
	// A Lamport time can be ahead of this host's clock by two tolerances: that of the client and that of its agent.
	isOld := time.UnixMilli(int64(d.LTime)).Before(l.header.Since.Add(2 * clockTolerance))
	return d.IsFromLog && l.header.IsAfterLoss && (l.isNew || isOld)
}
