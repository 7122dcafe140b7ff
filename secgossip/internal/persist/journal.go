package persist

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"sync"
	"time"

	"github.com/secgossip/secgossip/pki"
)

// Journal remembers which events were accepted, so that none is accepted twice:
// not from another peer, not by replay, not after a restart. An event is on disk
// before anything is run for it, so that it runs at most once. The agent has a second
// one, of the runs that it has started.
//
// The file is a sequence of 28-byte entries:
//
//	key 16 | expires 8, unix milliseconds, big-endian | CRC-32 (IEEE) of these 24, 4
//
// The first entry says whose journal it is: its key is the beginning of the cluster id,
// and it never expires. A file is put in place with it, so one without was emptied since,
// and counts as damaged. The entry of key zero, which no hash is, says instead from when
// on everything that was accepted is there: a journal that was new or damaged at its
// start does not know what was before, and still does not at the start after that.
//
// An entry cut short by a crash is cut off at the next start: its event was not
// run. A file that is damaged otherwise is put aside as .bad, and what reads of it is
// used all the same. Entries of events that expired a day ago are left out whenever the file is
// written anew, at the start and when it has grown; an expired event is refused anyway.
type Journal struct {
	path    string // empty: memory only
	cluster pki.ClusterID

	mu          sync.Mutex
	seen        map[Key]int64 // when each expires, in milliseconds since 1970
	expired     map[Key]int64 // the same of those that had expired at the start, if its clock was right; nil an hour later
	clock       steadyClock   // by which events are forgotten, and when the journal was opened
	lastScan    time.Time     // when expired events were last dropped from seen
	file        *os.File      // nil: memory only
	size        int64         // bytes of whole entries in file
	compactAt   int64         // size from which the file is written anew
	since       time.Time     // what was accepted before it may be missing; zero: nothing is
	loadedSince time.Time     // since, as it was at the start
	isNew       bool          // the journal began at the start

	damageErr error       // what OpenJournal found wrong; nil: nothing
	onWrite   func(error) // is told how each write went
}

// Key identifies an event among those of all clients.
type Key = [16]byte

// EntrySize is how many bytes an event takes in the journal.
const EntrySize = 28

// sinceKey marks the entry that says from when on a journal is complete.
var sinceKey Key

// maxEventLife is how long it matters what was accepted before: no event of that time is
// valid for longer than an hour.
const maxEventLife = time.Hour + pki.Tolerance

// maxAhead is how far the clock of a host may be ahead when it starts, without any event being
// accepted again once the clock is right: it may have shown the time of another zone.
const maxAhead = 24 * time.Hour

// JournalFile is the name of the journal of events in the state folder.
const JournalFile = "events.journal"

// neverExpires is when the entry expires that says whose a journal is. No event's does.
var neverExpires = time.UnixMilli(math.MaxInt64)

// maxJournal bounds the journal: 1,700 a second that live for 5 minutes, or 145 that live for an
// hour, the longest life. Several events under one signature count once. That many take 26 MiB of
// memory, and 14 of the file.
const maxJournal = 524_288

// minCompact is the least size at which the file is written anew, in bytes.
// Beyond it the file may become twice as large as what was live in it the last
// time, 28 MiB at most.
const minCompact = 1 << 20

// scanInterval is how often a journal that is full is searched for expired
// events. A search looks at all of them.
const scanInterval = time.Second

// errJournalFull means that events come faster than they expire. It is ErrBusy.
var errJournalFull = fmt.Errorf("%w: event journal is full", ErrBusy)

// OpenJournal reads a cluster's journal at path, drops what has expired and rewrites it.
// An empty path keeps it in memory. What another cluster's events were says nothing of
// ours, so a journal of another is pki.ErrForeign, and stays as it is.
func OpenJournal(path string, cluster pki.ClusterID, now time.Time) (*Journal, error) {
	j := &Journal{path: path, cluster: cluster, seen: make(map[Key]int64), expired: make(map[Key]int64), clock: newSteady(now), onWrite: func(error) {}}
	if path == "" {
		j.beginLocked(now)
		return j, nil
	}
	damaged, err := j.loadEntries(now)
	if err != nil {
		return nil, fmt.Errorf("event journal: %w", err)
	}
	if damaged > 0 {
		j.damageErr = fmt.Errorf("%s: %w: %d entries do not read or are missing", path, ErrDamaged, damaged)
		// The file is replaced below. Its second name keeps it for a later look; where no
		// such name can be made, the journal is no worse for it.
		bad := path + ".bad"
		if err := os.Remove(bad); err == nil || errors.Is(err, fs.ErrNotExist) {
			j.damageErr = errors.Join(j.damageErr, os.Link(path, bad))
		}
	}
	j.loadedSince = j.since
	if err := j.rewriteLocked(); err != nil && !j.reopenJournal() {
		j.Close()
		return nil, fmt.Errorf("event journal: %w", err)
	}
	return j, nil
}

// beginLocked notes that nothing is known of what was accepted before this start.
func (j *Journal) beginLocked(now time.Time) { j.since, j.isNew = now, true }

// DamageError says what OpenJournal found wrong in the file, if it did. Nothing that may have
// been accepted before is accepted again.
func (j *Journal) DamageError() error { return j.damageErr }

// OnWrite has noted called with how each write went, from now on.
func (j *Journal) OnWrite(noted func(error)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.onWrite = noted
}

// Since returns the time from which on the journal knows all that was accepted: it was
// new then, damaged or emptied. It is the zero time if nothing can be missing. It is by a clock that
// shows now, which may have been set since the start: then that was at another time.
func (j *Journal) Since(now time.Time) time.Time {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.followClockLocked(now)
	return j.since
}

// followClockLocked sets since by another time of the start. All that was accepted from the start on is there.
func (j *Journal) followClockLocked(now time.Time) {
	j.since = j.loadedSince
	if start := now.Add(-j.clock.elapsed()); j.isNew || j.loadedSince.After(start) {
		j.since = start
	}
}

// Accept records the event and reports whether it was new. When it returns
// true, the entry is on disk.
func (j *Journal) Accept(key Key, expires, now time.Time) (bool, error) {
	fresh, err := j.acceptEntries([]Entry{{key, expires}}, now, (*os.File).Sync)
	return err == nil && fresh[0], err
}

// Entry is an event as the journal knows it.
type Entry struct {
	Key     Key
	Expires time.Time
}

// CheckFresh reports which of the events would be accepted now. Its error is that of a journal
// without room for them.
func (j *Journal) CheckFresh(entries []Entry, now time.Time) ([]bool, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	fresh, _, err := j.freshLocked(entries, now)
	return fresh, err
}

func (j *Journal) freshLocked(entries []Entry, now time.Time) (fresh []bool, batch map[Key]int64, err error) {
	fresh, batch = make([]bool, len(entries)), make(map[Key]int64, len(entries))
	for i, e := range entries {
		_, twice := batch[e.Key]
		if !j.hasLocked(e.Key) && !twice {
			fresh[i], batch[e.Key] = true, e.Expires.UnixMilli()
		}
	}
	if len(batch) > 0 && len(j.seen)+len(batch) > maxJournal {
		j.forgetLocked(now)
		if len(j.seen)+len(batch) > maxJournal {
			return nil, nil, errJournalFull
		}
	}
	return fresh, batch, nil
}

// AcceptLogged records events that are on disk in another file, from which they are recorded
// again at the next start. So it does not wait for the disk. It takes all of them in or none.
func (j *Journal) AcceptLogged(entries []Entry, now time.Time) ([]bool, error) {
	return j.acceptEntries(entries, now, func(*os.File) error { return nil })
}

// Remember notes events as accepted that are on disk in another file, from which they are remembered
// again at the next start. So it needs no disk.
func (j *Journal) Remember(entries []Entry) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range entries {
		j.seen[e.Key] = e.Expires.UnixMilli()
	}
}

func (j *Journal) acceptEntries(entries []Entry, now time.Time, sync func(*os.File) error) ([]bool, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	fresh, batch, err := j.freshLocked(entries, now)
	if err != nil || len(batch) == 0 {
		return fresh, err
	}
	var content []byte
	for i, e := range entries {
		if fresh[i] {
			content = appendEntry(content, e.Key, e.Expires)
		}
	}
	if j.file != nil {
		if j.size >= j.compactAt {
			j.forgetLocked(now)
		}
		err := j.compactLocked()
		if err == nil {
			err = j.appendLocked(content, sync)
		}
		j.onWrite(err)
		if err != nil {
			return nil, fmt.Errorf("event journal: %w", err)
		}
	}
	maps.Copy(j.seen, batch)
	return fresh, nil
}

// Has reports whether the event was accepted before.
func (j *Journal) Has(key Key) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.hasLocked(key)
}

func (j *Journal) hasLocked(key Key) bool {
	_, known := j.seen[key]
	_, expired := j.expired[key]
	return known || expired
}

// Len returns how many events the journal remembers.
func (j *Journal) Len() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.seen)
}

// forgetLocked drops expired events from memory, at most once in scanInterval.
// The file shrinks when it is next written anew.
func (j *Journal) forgetLocked(now time.Time) {
	if since := now.Sub(j.lastScan); since >= 0 && since < scanInterval {
		return
	}
	j.lastScan = now
	over := j.clock.time(now).UnixMilli()
	for key, expires := range j.seen {
		if over > expires {
			delete(j.seen, key)
		}
	}
}

// SteadyTime returns the time by which events are forgotten, for others that keep something of them. now is
// what the clock shows, which may be ahead for a while.
func (j *Journal) SteadyTime(now time.Time) time.Time {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.clock.time(now)
}

// expireEvery is how often a journal gives up the memory of expired events.
const expireEvery = time.Minute

// Expire drops expired events from memory, at most once a minute. A map keeps the room that it
// once needed, so this makes another.
func (j *Journal) Expire(now time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.followClockLocked(now)
	if j.clock.elapsed() >= maxEventLife {
		j.expired = nil
	}
	if since := now.Sub(j.lastScan); len(j.seen) == 0 || since >= 0 && since < expireEvery {
		return
	}
	j.lastScan = now
	live, over := make(map[Key]int64), j.clock.time(now).UnixMilli()
	for key, expires := range j.seen {
		if over <= expires {
			live[key] = expires
		}
	}
	j.seen = live
}

// Close closes the file. What is accepted afterwards is in memory only.
func (j *Journal) Close() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.file == nil {
		return nil
	}
	err := j.file.Close()
	j.file = nil
	return err
}
