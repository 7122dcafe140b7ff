package runlog

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// clockTolerance is the maximum difference between the clocks of hosts and clients.
const clockTolerance = 2 * time.Minute

// Config configures a Log.
type Config struct {
	Folder  string
	Cluster [32]byte

	// HasRunBefore is true if an agent has used this state directory. A missing file then means that records were lost.
	HasRunBefore bool

	// BootID changes when the machine starts, also from a snapshot or a copy of its disk. It is empty if it is not
	// known.
	BootID string

	// OnSettled, if not nil, is called when a later run has settled an undone job. It must not block or call the Log.
	OnSettled func()

	// OnChange, if not nil, is called after each change that should soon be synced. It receives the batch of the
	// record. hasEnded reports whether all jobs of the record have ended. It must not block or call the Log.
	OnChange func(batch string, hasEnded bool)
}

// Log holds the records of a host. It is safe for concurrent use. Callers must not modify the records that it returns.
type Log struct {
	config   Config
	logger   *slog.Logger
	openedAt time.Time
	failures failuresFile
	syncMu   sync.Mutex // held during a sync; taken before mu

	mu          sync.Mutex
	file        file
	header      header
	isLoaded    bool
	isNew       bool // the file was missing or damaged
	records     map[string]*entry
	neededJobs  map[string]int      // for each batch, the number of records that need their event
	copiedIDs   map[string][]string // for an event's id, the records of additional clients that have used it
	undone      undoneIndex
	latest      latestIndex
	outputRefs  []Ref               // the jobs with an Output, in the order of these outputs
	stops       map[[32]byte][]Stop // by client key
	changeCount uint64
	interrupted []Ref         // jobs that were running when the previous agent stopped
	stored      []StoredEvent // see TakeStoredEvents
	hasImports  bool          // see SyncImports

	resumedAt    time.Time // the start, or the latest delivery of an event from before it
	aliveNotedAt time.Time // see noteAliveLocked

	prunedAt    time.Time
	prunedCount int // number of records after the latest pruning
}

// entry is a record in memory. A change replaces the whole entry, so that callers can keep pointers to its record.
type entry struct {
	Record
	changeNumber uint64    // orders the entries by their latest change
	keepUntil    time.Time // the event may be delivered until then; follows the monotonic clock
}

// Open reads the records in a folder. It writes nothing before the first Sync, so that a failed startup changes no
// file. If the file is unreadable, no job can begin until a later attempt has succeeded.
func Open(config Config, logger *slog.Logger) *Log {
	l := &Log{
		config: config, logger: logger, openedAt: time.Now(), resumedAt: time.Now(), isNew: true,
		file: newFile(config.Folder), undone: newUndoneIndex(), latest: newLatestIndex(),
		records: make(map[string]*entry), neededJobs: make(map[string]int), copiedIDs: make(map[string][]string),
		stops: make(map[[32]byte][]Stop),
	}
	if err := l.loadLocked(); err != nil {
		logger.Error("cannot read the records of runs; no job will run until they can be read", "error", err)
	}
	return l
}

// storeLocked replaces a record. It schedules a write, unless the journal needs neither the record nor its change.
func (l *Log) storeLocked(r Record) {
	before := l.records[r.ID]
	l.applyAttemptsLocked(&r, before)
	if r.Input != nil && !r.needsInput() {
		l.file.noteDroppedPayload(r.Input.Payload)
		r.Input = nil
	}
	isChanged := before == nil || before.Client != r.Client || before.Expires != r.Expires ||
		!slices.EqualFunc(before.Jobs, r.Jobs, isStoredAlike)
	// The end of a query does not matter, because a restart turns its start into the same refusal of a replay.
	isWritten := r.isWorthWriting() ||
		(before != nil && before.isWorthWriting() && (!r.IsQuery || before.hasUndoneJob()))
	if isChanged && isWritten && !l.file.deferRecord(r, before == nil) {
		l.file.markChanged(r.ID)
	}
	l.putLocked(r, time.Now())
	if l.config.OnChange != nil && isWritten && !r.IsQuery && !r.isForBatch() {
		l.config.OnChange(outcome.BatchOf(r.ID), !r.IsOpen())
	}
}

func isStoredAlike(a, b Job) bool {
	return a.Key == b.Key && a.State == b.State && a.Retries == b.Retries &&
		a.IsSettled == b.IsSettled && a.IsDismissed == b.IsDismissed && a.IsInHistory == b.IsInHistory
}

// putLocked replaces a record in memory. The event expires as if the clock showed now.
func (l *Log) putLocked(r Record, now time.Time) {
	batch := outcome.BatchOf(r.ID)
	before := l.records[r.ID]
	if before != nil {
		l.undone.removeRecord(before.Record)
	}
	l.undone.addRecord(r)
	l.latest.addRecord(r, before)
	if replaced := l.records[r.Replaces]; replaced != nil {
		l.removeLocked(replaced.Record)
	}
	if before != nil && before.needsEvent() {
		l.neededJobs[batch]--
	}
	if r.needsEvent() {
		l.neededJobs[batch]++
	}
	if l.neededJobs[batch] == 0 {
		delete(l.neededJobs, batch)
	}
	if before == nil && r.ID == r.ownID() {
		l.copiedIDs[r.EventID()] = append(l.copiedIDs[r.EventID()], r.ID)
	}
	l.changeCount++
	keepUntil := time.Now().Add(time.UnixMilli(r.Expires).Sub(now) + clockTolerance)
	if before != nil && before.Expires == r.Expires && before.keepUntil.After(keepUntil) {
		keepUntil = before.keepUntil // the clock has jumped ahead, and may return
	}
	l.records[r.ID] = &entry{Record: r, changeNumber: l.changeCount, keepUntil: keepUntil}
}

// NeedsEvent reports whether a job may still start for an event of a batch.
func (l *Log) NeedsEvent(batch string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.neededJobs[batch] > 0
}

// listLocked returns the selected entries in the order of their latest changes.
func (l *Log) listLocked(isWanted func(Record) bool) (all []*entry) {
	for _, e := range l.records {
		if isWanted(e.Record) {
			all = append(all, e)
		}
	}
	slices.SortFunc(all, func(a, b *entry) int { return cmp.Compare(a.changeNumber, b.changeNumber) })
	return all
}

// TakeInterrupted returns the runs for events and values that were active when the previous agent stopped. They are now
// requeued or interrupted. A second call returns nothing.
func (l *Log) TakeInterrupted() (all []Run) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, ref := range l.interrupted {
		if run, isKnown := l.findRunLocked(ref); isKnown {
			all = append(all, run)
		}
	}
	l.interrupted = nil
	l.resumedAt = time.Now()
	return all
}

// OldestCovered returns the time of issue before which an event may have run without a record. It follows changes of
// the host's clock.
func (l *Log) OldestCovered() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.oldestCoveredLocked()
}

func (l *Log) oldestCoveredLocked() time.Time { return l.sinceLocked().Add(-clockTolerance) }

// sinceLocked returns the time since which the records are complete.
func (l *Log) sinceLocked() time.Time {
	start := time.Now().Add(-time.Since(l.openedAt)).Round(0)
	if l.isNew || l.header.Since.After(start) {
		return start
	}
	return l.header.Since
}
