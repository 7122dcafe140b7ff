package persist

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/pki"
)

// This file has the journal on disk: how it is read, replaced and added to.

// loadEntries reads the whole file, keeps what is live and counts the entries that are damaged.
func (j *Journal) loadEntries(now time.Time) (damaged int, err error) {
	file, err := os.Open(j.path)
	if errors.Is(err, os.ErrNotExist) {
		j.beginLocked(now)
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer file.Close()
	in := bufio.NewReaderSize(file, 64<<10)
	var entry [EntrySize]byte
	owned := false
	for {
		_, err := io.ReadFull(in, entry[:])
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			if !owned {
				j.beginLocked(now)
				damaged++
			}
			trim(j.seen, maxJournal)
			trim(j.expired, maxJournal)
			return damaged, nil
		}
		if err != nil {
			return 0, err
		}
		key, expires, ok := parseEntry(entry[:])
		switch {
		case entry == [EntrySize]byte{}:
			// Some file systems leave zeros after a power cut where AcceptLogged has written.
		case !ok:
			// A damaged entry is passed over. Nobody knows what it named, and so what
			// was issued before this start is not taken: see Since.
			j.beginLocked(now)
			damaged++
		case expires.Equal(neverExpires):
			if key != j.ownerKey() {
				return 0, fmt.Errorf("%s: %w: of cluster %x..., and this is %s; move the file away, or use the home that it belongs to",
					j.path, pki.ErrForeign, key[:8], j.cluster)
			}
			owned = true
		case key == sinceKey:
			if expires.After(now) { // the clock was ahead then
				expires = now
			}
			if expires.After(j.since) && expires.Add(maxEventLife).After(now) {
				j.since = expires
			}
		case expires.After(now):
			j.seen[key] = expires.UnixMilli()
		case expires.After(now.Add(-maxAhead)):
			j.expired[key] = expires.UnixMilli()
		}
		for _, all := range []map[Key]int64{j.seen, j.expired} {
			if len(all) >= 2*maxJournal { // no file of ours is like this
				trim(all, maxJournal)
			}
		}
	}
}

// trim keeps the most events that expire last: the others are the sooner
// harmless.
func trim(all map[Key]int64, most int) {
	if len(all) <= most {
		return
	}
	keys := slices.SortedFunc(maps.Keys(all), func(a, b Key) int { return cmp.Compare(all[a], all[b]) })
	for _, key := range keys[:len(keys)-most] {
		delete(all, key)
	}
}

// rewriteLocked replaces the file by one with the live entries and leaves it open
// for appending. When that cannot be done, a running journal goes on with the
// file it has, which is whole, and tries again a little later. It is an error
// when the new file might lose its name in a power cut: what is then appended
// might be lost, so no event is accepted until a rewrite succeeds.
func (j *Journal) rewriteLocked() error {
	content := make([]byte, 0, (len(j.seen)+len(j.expired)+3)*EntrySize)
	content = appendEntry(content, j.ownerKey(), neverExpires)
	if !j.since.IsZero() {
		content = appendEntry(content, sinceKey, j.since)
	}
	for _, all := range []map[Key]int64{j.expired, j.seen} {
		for key, expires := range all {
			content = appendEntry(content, key, time.UnixMilli(expires))
		}
	}
	next, err := disk.Replace(j.path, content)
	if next == nil {
		if j.compactAt == 0 {
			return err
		}
		j.compactAt = j.size + minCompact
		return nil
	}
	if j.file != nil {
		j.file.Close() // all its live entries are in the new one
	}
	j.file, j.size = next, int64(len(content))
	if err != nil {
		j.compactAt = 0
		return err
	}
	j.compactAt = max(minCompact, 2*j.size)
	return nil
}

// compactLocked replaces a file that has grown enough.
func (j *Journal) compactLocked() error {
	if j.size < j.compactAt {
		return nil
	}
	return j.rewriteLocked()
}

// reopenJournal has a journal go on with the file of before this start, which is whole, because a full disk takes
// no other. It reports whether there is one.
func (j *Journal) reopenJournal() bool {
	if j.file != nil {
		return false // it was replaced, and might lose its name
	}
	file, err := os.OpenFile(j.path, os.O_WRONLY, 0)
	if err != nil {
		return false
	}
	info, err := file.Stat()
	if err != nil {
		file.Close()
		return false
	}
	j.file, j.size = file, info.Size()/EntrySize*EntrySize
	j.compactAt = j.size + minCompact
	return true
}

// appendLocked writes at the end of the last whole entry. After an error nothing of it is there: an event
// that was refused may be fired again, also after a crash.
func (j *Journal) appendLocked(content []byte, sync func(*os.File) error) error {
	_, err := j.file.WriteAt(content, j.size)
	if err == nil {
		err = sync(j.file)
	}
	if err != nil {
		if j.file.Truncate(j.size) != nil {
			_, _ = j.file.WriteAt(make([]byte, len(content)), j.size) // zeros are no entry
		}
		_ = j.file.Sync() // a disk that refuses this as well may bring back after a power cut what was refused
		return err
	}
	j.size += int64(len(content))
	return nil
}

// ownerKey is the key of the entry that says whose the journal is.
func (j *Journal) ownerKey() Key { return Key(j.cluster[:16]) }

// Probe reports whether the disk would take an entry. It leaves one behind the last
// that has expired long ago, for the next to be written over.
func (j *Journal) Probe() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.file == nil {
		return nil
	}
	if err := j.compactLocked(); err != nil {
		return err
	}
	if _, err := j.file.WriteAt(appendEntry(nil, j.ownerKey(), time.UnixMilli(0)), j.size); err != nil {
		return err
	}
	return j.file.Sync()
}

func appendEntry(b []byte, key Key, expires time.Time) []byte {
	start := len(b)
	b = append(b, key[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(expires.UnixMilli()))
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b[start:]))
}

func parseEntry(b []byte) (key Key, expires time.Time, ok bool) {
	if len(b) != EntrySize || crc32.ChecksumIEEE(b[:24]) != binary.BigEndian.Uint32(b[24:]) {
		return key, expires, false
	}
	return Key(b[:16]), time.UnixMilli(int64(binary.BigEndian.Uint64(b[16:24]))), true
}
