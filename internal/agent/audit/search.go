package audit

import (
	"context"
	"crypto/ed25519"
	"errors"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// Filter selects records. The zero value selects all records.
type Filter struct {
	Since     time.Time
	By        string // actor or token id
	Name      string // pattern of path.Match
	Action    string
	IsRefused bool // only records with a result
}

// Matches reports whether f selects r.
func (f Filter) Matches(r Record) bool {
	hasName, _ := path.Match(f.Name, r.Name) // a malformed pattern matches nothing
	return !r.Time.Before(f.Since) && (f.By == "" || f.By == r.Actor || f.By == r.Token) && (f.Name == "" || hasName) &&
		(f.Action == "" || f.Action == r.Action) && (!f.IsRefused || r.Result != "")
}

// Begin returns the time of the oldest stored record, or the zero time if that record is unreadable.
func (l *Log) Begin() time.Time {
	names, _ := listLogFiles(l.config.Dir) // Search returns the errors
	if len(names) == 0 {
		return time.Time{}
	}
	end, _ := scanFileEnd(filepath.Join(l.config.Dir, names[0]))
	return end.firstRecord.Time
}

// Search returns the latest limit records that f selects, oldest first. It includes the records that wait for the disk,
// and omits checkpoints and the heads of other logs. isCut reports whether older records match too. Search verifies the
// chain within each file that it reads.
//
// Search blocks Flush only while it reads the latest file, so that a client with audit:read cannot delay the records.
func (l *Log) Search(ctx context.Context, f Filter, limit int) (found []Record, isCut bool, err error) {
	l.writeMu.Lock()
	resumeWrites := sync.OnceFunc(l.writeMu.Unlock)
	defer resumeWrites()
	isSkipped := func(r Record) bool { return r.Checkpoint != nil || r.Witness != nil || !f.Matches(r) }
	l.mu.Lock()
	queued := slices.Clone(l.queue)
	l.mu.Unlock()
	key, _ := l.config.SigningKey.Public().(ed25519.PublicKey)
	names, err := listLogFiles(l.config.Dir)
	for _, name := range slices.Backward(names) {
		var records []Record
		_, err = readLogFile(filepath.Join(l.config.Dir, name), Head{}, true, key, l.config.Cluster,
			func(r Record, _ Hash) error {
				records = append(records, r)
				return ctx.Err()
			})
		resumeWrites() // older files do not change
		isOlder := len(records) > 0 && records[0].Time.Before(f.Since)
		found = append(slices.DeleteFunc(records, isSkipped), found...)
		if errors.Is(err, fs.ErrNotExist) { // Flush has removed the oldest file meanwhile
			err, isOlder = nil, true
		}
		if err != nil || isOlder || len(found) > limit {
			break
		}
	}
	resumeWrites()
	found = append(found, slices.DeleteFunc(queued, isSkipped)...)
	return found[max(0, len(found)-limit):], len(found) > limit, err
}
