package secgossip

import (
	"time"

	"github.com/secgossip/secgossip/pki"
	"github.com/secgossip/secgossip/secgossip/internal/persist"
)

// Journal remembers which events were accepted, so that none is accepted twice: not from
// another peer, not by replay, not after a restart. A Node has its own; a program that acts
// on events may keep another of what it has begun. It is safe for concurrent use.
type Journal struct{ journal *persist.Journal }

// OpenJournal reads a cluster's journal at path, drops what has expired and writes it anew.
// An empty path keeps it in memory. The error of another cluster's journal is
// pki.ErrForeign, and the file stays as it is.
func OpenJournal(path string, cluster pki.ClusterID, now time.Time) (*Journal, error) {
	j, err := persist.OpenJournal(path, cluster, now)
	if err != nil {
		return nil, err
	}
	return &Journal{j}, nil
}

// Accept records the event with the given key, which is known until it expires, and reports
// whether it was new. When it returns true, the entry is on disk.
func (j *Journal) Accept(key [16]byte, expires, now time.Time) (bool, error) {
	return j.journal.Accept(key, expires, now)
}

// Has reports whether the event with the given key was accepted before.
func (j *Journal) Has(key [16]byte) bool { return j.journal.Has(key) }

// Expire gives up the memory of what has expired, at most once a minute. Call it now and then.
func (j *Journal) Expire(now time.Time) { j.journal.Expire(now) }

// Damaged says what OpenJournal found wrong in the file, nil if nothing. Nothing that may
// have been accepted before is accepted again.
func (j *Journal) Damaged() error { return j.journal.DamageError() }

// Since returns the time from which on the journal knows all that was accepted: it was
// new then, damaged or emptied. It is the zero time if nothing can be missing, and follows the clock of
// this host when that is set.
func (j *Journal) Since() time.Time { return j.journal.Since(time.Now()) }

// Close closes the file. What is accepted afterwards is in memory only.
func (j *Journal) Close() error { return j.journal.Close() }
