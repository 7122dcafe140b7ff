package handler

import (
	"slices"
	"time"

	"github.com/secgossip/secgossip/handler/internal/runlog"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file adds events to the table, and queues them for their jobs.

// Delivery holds the facts about a user event that only the table needs.
type Delivery struct {
	IssuedAt  time.Time
	Targets   *outcome.Targets // nil if they are not known
	Input     *outcome.Input
	IsFromLog bool // the network process accepted the event before the last restart
}

func (d Delivery) toRecord(e Event) runlog.Delivery {
	record := runlog.Record{
		ID: e.EventID, IsQuery: e.Kind == KindQuery, Name: e.Name, Client: e.Principal, LTime: e.LTime,
		Expires: e.Expires.UnixMilli(), Targets: d.Targets, Input: d.Input,
	}
	if e.Kind == KindUser {
		record.ClientKey = slices.Clone(e.ClientKey[:])
	}
	return runlog.Delivery{Record: record, IsFromLog: d.IsFromLog}
}

// Deliver queues a user event or a query for each matching job that has not begun it. It never waits for a run. After
// Close, the jobs wait for the next agent.
func (en *Engine) Deliver(e Event, d Delivery) {
	table := en.resumeTable()
	en.mu.RLock()
	defer en.mu.RUnlock()
	matching, delivery := en.matchingLocked(e), d.toRecord(e)
	if _, runs := table.Lookup(e.EventID); len(runs) > 0 { // its first delivery has decided
		e.IsReplaced = false
	}
	// Coalescing replaces no event with an argument, because "restart app" must not replace "restart nginx".
	canCoalesce := e.CanCoalesce && !slices.ContainsFunc(matching, (*worker).takesArgument)
	if e.Kind == KindUser && len(matching) > 0 && !(e.IsReplaced && canCoalesce) {
		delivery.Order = &runlog.Order{IssuedAt: d.IssuedAt, CanCoalesce: canCoalesce}
	}
	e.queuedAt = time.Now()
	if firedAt := time.UnixMilli(int64(e.LTime)); d.IsFromLog && firedAt.Before(e.queuedAt) {
		e.queuedAt = firedAt
	}
	en.queueForAll(e, matching, table.Deliver(delivery, listCandidates(e, matching)))
}

// Dispatch queues a member event or an epoch event for each matching job. It never waits for a run.
func (en *Engine) Dispatch(e Event) {
	table := en.resumeTable()
	en.mu.RLock()
	defer en.mu.RUnlock()
	matching := en.matchingLocked(e)
	en.queueForAll(e, matching, table.Queue(runlog.Record{Kind: string(e.Kind)}, listCandidates(e, matching)))
}

// queueForAll queues e for each worker whose job is not the zero Ref.
func (en *Engine) queueForAll(e Event, workers []*worker, jobs []runlog.Ref) {
	if en.ctx.Err() != nil {
		return
	}
	if e.Kind != KindQuery { // queries bypass the run order, because a client waits
		e.sequence = en.lastSequence.Add(1)
	}
	waiting := slices.DeleteFunc(slices.Clone(jobs), func(job runlog.Ref) bool { return job == runlog.Ref{} })
	en.queries.registerQuery(e, len(waiting)) // before any run can end
	for i, w := range workers {
		if e.job = jobs[i]; e.job != (runlog.Ref{}) {
			w.queueEvent(e)
		}
	}
}

// RecordNoJob records that a user event or a batch has no job on this host. name is empty if the event selects other
// hosts.
func (en *Engine) RecordNoJob(id, name string, targets outcome.Targets) {
	en.resumeTable().RecordNoJob(id, name, targets)
}

// EndUnverified ends the jobs that wait for a user event or a batch which has failed its verification. Their work
// counts as undone, unless the client was evicted.
func (en *Engine) EndUnverified(id string, d Delivery, isEvicted bool, reason string) {
	why := outcome.Stalled
	if isEvicted {
		why = outcome.Dropped
	}
	record := runlog.Record{ID: id, LTime: uint64(d.IssuedAt.UnixMilli())}
	en.resumeTable().EndUnverified(runlog.Delivery{Record: record, IsFromLog: d.IsFromLog}, why, reason)
}

// EndExpired ends the jobs that wait for an expired user event, and returns the states of its jobs. A job is not undone
// if a stop covers the event, or if the job would have skipped the event.
func (en *Engine) EndExpired(e Event, d Delivery, why outcome.State, reason string) []outcome.State {
	table := en.resumeTable()
	if record, runs := table.Lookup(e.EventID); record != nil && len(runs) == 0 {
		return nil // the event had no job when it arrived
	}
	en.mu.RLock()
	defer en.mu.RUnlock()
	if d.Input != nil {
		e.Payload = d.Input.RestorePayload()
	}
	matching := en.matchingLocked(e)
	candidates := listCandidates(e, matching)
	for i, w := range matching {
		candidates[i].StoppedBy = w.findStoppingClient(e)
	}
	record := table.EndUndelivered(d.toRecord(e), candidates, why, reason)
	for i, w := range matching {
		if job := record.FindJob(candidates[i].Key()); job != nil && job.State == why && w.isSuperseded(e) {
			table.Settle(runlog.Ref{ID: record.ID, Key: job.Key})
		}
	}
	return mapSlice(record.Jobs, func(job runlog.Job) outcome.State { return job.State })
}

// IsAwaited reports whether a job has waited for a user event since before the restart. The record then proves that the
// event arrived in time, and that it selects this host.
func (en *Engine) IsAwaited(e Event) bool {
	return en.resumeTable().IsAwaited(Delivery{}.toRecord(e).Record)
}

// FindStallReason returns why an awaited event that has expired may not run, or "" if it may. life is its --ttl.
func (en *Engine) FindStallReason(life time.Duration) string { return en.table.FindStallReason(life) }

// OldestCovered returns the time of issue before which an event may have run without a record.
func (en *Engine) OldestCovered() time.Time { return en.table.OldestCovered() }

// NeedsEvent reports whether a job may still start for an event of a batch. See outcome.BatchOf.
func (en *Engine) NeedsEvent(batch string) bool { return en.table.NeedsEvent(batch) }

// Sync stores all changes of the table on disk.
func (en *Engine) Sync() error { return en.resumeTable().Sync() }

// Prune forgets the runs that are no longer needed. It is cheap, so a caller may call it after each change.
func (en *Engine) Prune() {
	table := en.resumeTable()
	en.mu.RLock()
	specs := en.specs
	en.mu.RUnlock()
	table.Prune(func(name string) bool {
		return slices.ContainsFunc(specs, func(s Spec) bool { return s.keepsHistory(name) })
	})
}
