package runlog

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// loadLocked reads the file, unless that has succeeded before. The file's records replace those in memory.
func (l *Log) loadLocked() error {
	if l.isLoaded {
		return nil
	}
	content, err := os.ReadFile(l.file.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	old, err := readEarlierFiles(l.config.Folder, content)
	if err != nil {
		return err
	}
	found, records := old.header, old.records
	var changedIDs []string
	hasHeaderLine := false
	lines := content
	if old.size > 0 {
		lines = nil
	}
	scan := scanLines(lines, func(next line, isAfterGap bool) {
		if next.Header != nil {
			found = *next.Header
			hasHeaderLine = !isAfterGap
			records = slices.DeleteFunc(records, func(r Record) bool { return found.IsAfterLoss && r.isForBatch() })
			return
		}
		if next.Stop != nil {
			l.adoptStopLocked(*next.Stop)
			if isAfterGap { // the next write overwrites this line
				l.file.unwrittenStops = append(l.file.unwrittenStops, *next.Stop)
			}
			return
		}
		records = append(records, next.Record)
		if isAfterGap { // the next write overwrites this line
			changedIDs = append(changedIDs, next.ID)
		}
	})
	if old.size > 0 {
		scan = scanResult{validSize: old.size, isDamaged: old.isDamaged}
	}
	if err := l.adoptHeaderLocked(found, scan.isDamaged, len(content) > 0); err != nil {
		return fmt.Errorf("%s %w", l.file.path, err)
	}
	l.file.adoptContent(scan, int64(len(content)))
	l.file.isEarlier = old.size > 0
	l.file.isHeaderChanged = l.isNew || !hasHeaderLine
	l.file.needsRewrite = l.isNew || old.size > 0 || old.hasFiles
	records = slices.DeleteFunc(records, func(r Record) bool { return l.isNew && r.isForBatch() })
	l.adoptRecordsLocked(records)
	l.header.Earlier.countJobs(l.records)
	if slices.ContainsFunc(records, l.hasDroppedPayloadLocked) {
		l.file.eraseAt = time.Now().Add(pruneInterval) // restarts must not postpone it, nor wait for it
	}
	for _, id := range changedIDs {
		if l.records[id] != nil {
			l.file.markChanged(id)
		}
	}
	l.stored = old.storedEvents
	l.isLoaded = true
	return nil
}

// hasDroppedPayloadLocked reports whether a line of the file has a payload that its record no longer holds.
func (l *Log) hasDroppedPayloadLocked(line Record) bool {
	e := l.records[line.ID]
	return e != nil && e.Input == nil && line.Input != nil && len(line.Input.Payload) > 0
}

// adoptHeaderLocked checks the header of the file, and decides whether the records are complete.
func (l *Log) adoptHeaderLocked(found header, isDamaged, hasFile bool) error {
	cluster := hex.EncodeToString(l.config.Cluster[:16])
	switch {
	case found.Format > format:
		return errors.New("has the format of a later version; install that version again")
	case found.Cluster != "" && found.Cluster != cluster:
		return errors.New("belongs to another cluster")
	}
	l.isNew = isDamaged || found.Cluster == ""
	l.header = found
	l.header.Format = format
	l.header.Cluster = cluster
	if l.isNew {
		l.header.Since = l.sinceLocked()
		l.header.IsAfterLoss = hasFile || l.config.HasRunBefore
	}
	if l.isNew && hasFile {
		l.logger.Warn("records of runs are damaged; the results of unfinished events are unknown",
			"file", l.file.path)
	}
	return nil
}

// adoptRecordsLocked stores the records of the file, oldest first, and ends the runs that the last stop interrupted.
func (l *Log) adoptRecordsLocked(records []Record) {
	// The clock may be ahead after a boot. So events expire as if no time had passed since the latest start of a job.
	var latestBegin int64
	for _, r := range records {
		for _, job := range r.Jobs {
			latestBegin = max(latestBegin, job.Begin)
		}
	}
	now := time.Now()
	if latestBegin > 0 && latestBegin < now.UnixMilli() {
		now = time.UnixMilli(latestBegin)
	}
	for _, r := range records {
		if r.Text == nil && r.Input != nil && r.isInHistory() {
			r.Text = r.Input.RestorePayload() // earlier releases have stored only the input
		}
		l.putLocked(r, now)
	}
	for _, e := range l.listLocked(Record.IsOpen) {
		r := e.clone()
		for i := range r.Jobs {
			l.restoreJobLocked(&r, &r.Jobs[i])
		}
		if !slices.Equal(r.Jobs, e.Jobs) {
			l.putLocked(r, now)
			if r.isWorthWriting() {
				l.file.markChanged(r.ID)
			}
		}
	}
	l.latest.restoreArrivals(l.listLocked(Record.IsEvent))
}

// restoreJobLocked sets the state that a job has after a restart.
func (l *Log) restoreJobLocked(r *Record, job *Job) {
	switch {
	case !job.State.IsOpen():
	case job.isClaimed && r.Kind != "": // this process has queued the job while the file was unreadable
	case l.isNew && l.header.IsAfterLoss: // an unreadable line may have begun the job, or withdrawn its start
		job.end(outcome.Unknown)
	case job.State != outcome.Begun && !r.IsEvent(): // only user events are delivered again
		job.end(outcome.Dropped)
	case job.State != outcome.Begun:
	case r.IsQuery:
		job.end(outcome.Interrupted)
	case !r.IsEvent() && !r.IsValue(): // the journal omits the success of a member event
		job.end(outcome.Unknown)
	case job.CanRepeat:
		job.State = outcome.Requeued
		job.CanRepeat = false
		l.interrupted = append(l.interrupted, Ref{ID: r.ID, Key: job.Key})
	default:
		job.end(outcome.Interrupted)
		l.interrupted = append(l.interrupted, Ref{ID: r.ID, Key: job.Key})
		if r.IsEvent() && r.Input == nil { // early releases have stored no input
			r.Input = &outcome.Input{Payload: []byte(job.Argument)}
		}
	}
}
