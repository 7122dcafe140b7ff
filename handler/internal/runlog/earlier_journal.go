package runlog

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/runs/outcome"
)

// This file reads and extends FileName in the format of earlier releases. That is a sequence of big-endian entries:
//
//	key 16 | expiry 8, in Unix milliseconds | CRC-32 4
//
// The first entry has the cluster's id as its key, and never expires. The entry with the zero key has header.Since.

// entrySize is the size of an entry, in bytes.
const entrySize = 28

// entryKey identifies a run, or marks an event for which any run has begun.
type entryKey [16]byte

func hashRun(job string, r Record) entryKey {
	id := r.EventID()
	return hashText(fmt.Sprintf("%d:%s%d:%s%d:%s", len(job), job, len(r.Client), r.Client, len(id), id))
}

func hashMark(r Record) entryKey { return hashText("event " + r.EventID()) }

func hashText(text string) entryKey {
	sum := sha256.Sum256([]byte(text))
	return entryKey(sum[:])
}

func appendEntry(to []byte, key entryKey, expires int64) []byte {
	entry := binary.BigEndian.AppendUint64(key[:], uint64(expires))
	return append(to, binary.BigEndian.AppendUint32(entry, crc32.ChecksumIEEE(entry))...)
}

// parseEntry parses the start of content.
func parseEntry(content []byte) (key entryKey, expires int64, ok bool) {
	if len(content) < entrySize || crc32.ChecksumIEEE(content[:24]) != binary.BigEndian.Uint32(content[24:]) {
		return key, 0, false
	}
	return entryKey(content), int64(binary.BigEndian.Uint64(content[16:])), true
}

// readJournal reads the entries, unless the content has another format. It ignores a partial last entry, because that
// run has not begun.
func (old *earlierFiles) readJournal(content []byte) {
	cluster, expires, ok := parseEntry(content)
	if !ok || expires != math.MaxInt64 {
		return
	}
	old.header.Cluster = hex.EncodeToString(cluster[:])
	old.size = int64(len(content) - len(content)%entrySize)
	expiries := make(map[string]int64)
	for entry := range slices.Chunk(content[entrySize:old.size], entrySize) {
		switch key, expires, ok := parseEntry(entry); {
		case [entrySize]byte(entry) == [entrySize]byte{}: // a power cut has left zeros
		case !ok:
			old.isDamaged = true
		case key == entryKey{}:
			old.header.Since = time.UnixMilli(expires)
		default:
			expiries[hex.EncodeToString(key[:])] = expires
		}
	}
	if len(expiries) > 0 {
		old.header.Earlier = &earlier{Expiries: expiries}
	}
}

// appendStartsLocked stores the starts of jobs as entries, while a full disk prevents the conversion. The old file has
// no reserve, and the rest of its last block would hold only a few lines. The results stay in memory until a rewrite.
func (l *Log) appendStartsLocked() error {
	f := &l.file
	expiries := make(map[entryKey]int64)
	for id := range f.changedIDs {
		r := l.records[id].Record
		for _, job := range r.Jobs {
			if job.State != outcome.Begun || r.Kind != "" {
				continue
			}
			expiries[hashRun(job.Key, r)] = r.Expires
			if !r.IsQuery {
				expiries[hashMark(r)] = -r.Expires // see earlier.countRuns
			}
		}
	}
	var entries []byte
	for key, expires := range expiries {
		if !f.writtenKeys[key] {
			entries = appendEntry(entries, key, expires)
		}
	}
	if _, err := f.handle.WriteAt(entries, f.size); err != nil {
		_ = f.handle.Truncate(f.size) // a complete entry may have the start of a job that will not begin
		return err
	}
	f.size += int64(len(entries))
	for key := range expiries {
		f.writtenKeys[key] = true
	}
	if err := l.removeTakenEventsLocked(); err != nil {
		return err
	}
	clear(f.changedIDs)
	return nil
}

// removeTakenEventsLocked removes the stored events whose jobs no longer wait. No entry could prevent another attempt,
// because each of these jobs already has an entry.
func (l *Log) removeTakenEventsLocked() error {
	for _, stored := range l.stored {
		if !l.file.changedIDs[stored.Ref.ID] {
			continue
		}
		if job := l.records[stored.Ref.ID].FindJob(stored.Ref.Key); job != nil && job.State.IsWaiting() {
			continue
		}
		if err := os.Remove(stored.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := disk.SyncFolder(filepath.Dir(stored.path)); err != nil {
			return err
		}
	}
	return nil
}
