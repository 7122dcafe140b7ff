package runlog

import (
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// The limits of the records.
const (
	// MaxEnded is the number of ended events that stay after they can no longer be delivered. Events without a job have
	// the same limit again, so that they displace no result.
	MaxEnded = 4096

	// MaxRuns is the number of runs of each job that stay for runLife, however many other events follow.
	MaxRuns = 20
	runLife = 90 * 24 * time.Hour

	// maxRecords is the number of records above which no job begins.
	maxRecords = 1 << 19

	// pruneInterval is the longest time between two prunings.
	pruneInterval = time.Minute
)

// Prune forgets the records that are no longer needed. It does that once a minute, and whenever their number has
// doubled, so a caller may call it after each change. hasHistory reports whether a job still follows the values of a
// name, and must not call the Log.
func (l *Log) Prune(hasHistory func(name string) bool) {
	if mustErase := l.pruneIfDue(hasHistory); mustErase {
		_ = l.Sync() // the next pruning tries again
	}
	l.saveFailures(false)
}

// pruneIfDue implements Prune. It reports whether the file has payloads that must now be erased.
func (l *Log) pruneIfDue(hasHistory func(name string) bool) (mustErase bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.noteAliveLocked()
	if time.Since(l.prunedAt) < pruneInterval && len(l.records) < 2*max(l.prunedCount, MaxEnded) {
		return false
	}
	if time.Since(l.resumedAt) >= pruneInterval {
		l.endForgottenJobsLocked()
	}
	l.pruneUndoneLocked()
	l.pruneStopsLocked()
	l.trimOutputsLocked()
	l.removeOldRecordsLocked(l.trimHistoriesLocked(hasHistory))
	l.pruneEarlierLocked()
	l.prunedAt = time.Now()
	l.prunedCount = len(l.records)
	return l.file.isEraseDue()
}

// endForgottenJobsLocked ends the jobs whose expired events the network process has not reported after the restart. One
// of the two processes has then lost a file, so the jobs may have run.
func (l *Log) endForgottenJobsLocked() {
	now := time.Now()
	for _, e := range l.records {
		if now.After(e.keepUntil) && slices.ContainsFunc(e.Jobs, Job.isUnclaimed) {
			r := e.clone()
			r.denyJobs(outcome.Unknown, "")
			l.storeLocked(r)
		}
	}
	l.file.writeChanges(l)
}

// removeOldRecordsLocked forgets the ended records that no rule keeps. inHistory has the ids of the records that the
// histories of values show.
func (l *Log) removeOldRecordsLocked(inHistory map[string]bool) {
	now := time.Now()
	oldestBegin := now.Add(-runLife).UnixMilli()
	runCounts := make(map[string]int)   // by job
	hasRefusal := make(map[string]bool) // by job
	var withJobs, withoutJobs int
	for _, e := range slices.Backward(l.listLocked(func(r Record) bool { return !r.IsOpen() })) {
		isNeeded := l.neededJobs[outcome.BatchOf(e.ID)] > 0 || e.hasUndoneJob() || inHistory[e.ID]
		for _, job := range e.Jobs {
			isNeeded = isNeeded || job.Output != nil
			isNeeded = isNeeded || (job.HasRun() && now.Before(e.keepUntil)) // prevents a second run
			if e.IsEvent() && job.Begin > oldestBegin {
				runCounts[job.Key]++
				isNeeded = isNeeded || runCounts[job.Key] <= MaxRuns
			}
			if job.Refusal == outcome.RefusedSigner && !hasRefusal[job.Key] && l.isWarningLocked(e.Record, job) {
				hasRefusal[job.Key], isNeeded = true, true
			}
		}
		switch {
		case !e.IsEvent():
		case e.isForBatch():
			withoutJobs++
			isNeeded = withoutJobs <= MaxEnded
		default:
			withJobs++
			isNeeded = isNeeded || withJobs <= MaxEnded
		}
		if !isNeeded {
			l.removeLocked(e.Record)
		}
	}
}

// removeLocked forgets a record. The file keeps its lines until the next rewrite, which also stores the header.
func (l *Log) removeLocked(r Record) {
	if r.IsEvent() && slices.ContainsFunc(r.Jobs, Job.HasRun) {
		l.header.PrunedLTime = max(l.header.PrunedLTime, r.LTime)
	}
	if others, isCopied := l.copiedIDs[r.EventID()]; isCopied {
		l.copiedIDs[r.EventID()] = slices.DeleteFunc(others, func(id string) bool { return id == r.ID })
		if len(l.copiedIDs[r.EventID()]) == 0 {
			delete(l.copiedIDs, r.EventID())
		}
	}
	l.undone.removeRecord(r)
	l.latest.removeRecord(r)
	if r.Input != nil {
		l.file.noteDroppedPayload(r.Input.Payload)
	}
	if r.IsEvent() {
		l.file.noteDroppedPayload(r.Text)
	}
	for _, id := range []string{r.ID, outcome.BatchOf(r.ID)} { // see isForBatch
		delete(l.records, id)
		delete(l.file.changedIDs, id)
		delete(l.file.deferredIDs, id)
	}
}

// mayBePrunedLocked reports whether a job may have run for an expired event whose record is gone. After a crash, the
// network process can report a batch that the runner has already released.
func (l *Log) mayBePrunedLocked(d Delivery) bool {
	return d.IsFromLog && l.header.PrunedLTime > 0 && d.LTime <= l.header.PrunedLTime
}
