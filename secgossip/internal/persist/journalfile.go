package persist

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"math"
	"os"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/pki"
)

// This file reads, rewrites and appends to the journal file.

// loadEntries reads the file into memory, and returns the number of damaged entries. isReusable is false if the
// file needs a rewrite: it is missing, damaged, too large, mostly obsolete, or has a start time in the future.
func (j *Journal) loadEntries(now time.Time) (damaged int, isReusable bool, err error) {
	file, err := os.Open(j.path)
	if errors.Is(err, os.ErrNotExist) {
		j.markIncompleteLocked(now)
		return 0, false, nil
	}
	if err != nil {
		return 0, false, err
	}
	defer file.Close()
	in := bufio.NewReaderSize(io.NewSectionReader(file, 0, math.MaxInt64), 64<<10)
	j.reserveMemory(in, now)
	in.Reset(file)
	owned, isSinceCurrent := false, true
	for total := 0; ; total++ {
		entry, err := readEntry(in)
		if err == io.EOF {
			if !owned {
				j.markIncompleteLocked(now)
				damaged++
			}
			dropEarliestExpiring(j.acceptedEvents, maxJournalEvents)
			// The owner entry and the entry with sinceKey are not events.
			used := int(j.size / EntrySize)
			isMostlyLive := used-2 <= 2*(len(j.acceptedEvents)+len(j.unindexedEvents)) && used <= maxJournalEvents
			return damaged, damaged == 0 && isZero(entry) && isSinceCurrent && isMostlyLive, nil
		}
		if err != nil {
			return 0, false, err
		}
		if isZero(entry) {
			continue // the reserve, or an unsynced entry of AcceptWithoutSync after a power cut
		}
		j.size = int64(total+1) * EntrySize
		key, expires, ok := parseEntry(entry)
		switch {
		case !ok && isTorn(entry, total*EntrySize):
		case !ok:
			// The event of a damaged entry is unknown, so all events from before this run must be rejected.
			// See StartTime.
			j.markIncompleteLocked(now)
			damaged++
		case expires.Equal(neverExpires):
			if key != j.ownerKey() {
				return 0, false, fmt.Errorf(
					"%s: %w: of cluster %x..., and this is %s; move the file away, or use the home that it belongs to",
					j.path, pki.ErrForeign, entry[:8], j.cluster)
			}
			owned = true
		case key == sinceKey:
			if expires.After(now) { // the clock was ahead in an earlier run
				expires, isSinceCurrent = now, false
			}
			if expires.After(j.completeSince) {
				j.completeSince = expires
			}
		case expires.After(now):
			j.acceptedEvents[key] = expires.UnixMilli()
		case key != j.ownerKey(): // an expired event; the dummy entry of Probe has the owner key
			j.unindexedEvents = append(j.unindexedEvents, storedEntry{key, expires.UnixMilli()})
		}
		if total > 0 && total%maxJournalEvents == 0 { // limits memory
			dropEarliestExpiring(j.acceptedEvents, maxJournalEvents)
			j.indexExpiredLocked()
		}
	}
}

// sectorSize is the smallest unit that a disk writes as a whole.
const sectorSize = 512

// isTorn reports whether an entry lies in two sectors, of which only one was written before a power cut. Such an entry
// was not synced, so its query has not run, and the event log restores its event.
func isTorn(entry []byte, offset int) bool {
	cut := sectorSize - offset%sectorSize
	return cut < len(entry) && (isZero(entry[:cut]) || isZero(entry[cut:]))
}

func isZero(b []byte) bool { return len(bytes.TrimLeft(b, "\x00")) == 0 }

// reserveMemory makes room for the entries of a file. Growing the map would take longer than reading the file twice.
func (j *Journal) reserveMemory(in *bufio.Reader, now time.Time) {
	var valid, expired int
	nowMilli := now.UnixMilli()
	for range maxJournalEvents {
		entry, err := readEntry(in)
		if err != nil {
			break // loadEntries reports errors
		}
		if expires := int64(binary.BigEndian.Uint64(entry[len(Key{}):])); expires > nowMilli {
			valid++
		} else {
			expired++
		}
	}
	j.acceptedEvents, j.unindexedEvents = make(map[Key]int64, valid), make([]storedEntry, 0, expired)
}

// readEntry returns the next entry, which is valid until the next read. At the end of the file, it returns io.EOF and
// the partial entry, if any.
func readEntry(in *bufio.Reader) ([]byte, error) {
	entry, err := in.Peek(EntrySize)
	_, _ = in.Discard(len(entry)) // cannot fail after Peek
	return entry, err
}

// dropEarliestExpiring removes the entries that expire first, until the map is within the given limit. These entries
// can be replayed for the shortest time.
func dropEarliestExpiring(all map[Key]int64, limit int) {
	if len(all) <= limit {
		return
	}
	keys := slices.SortedFunc(maps.Keys(all), func(a, b Key) int { return cmp.Compare(all[a], all[b]) })
	for _, key := range keys[:len(keys)-limit] {
		delete(all, key)
	}
}

// rewriteLocked replaces the file with the entries in memory and leaves it open for appending. If the new
// file cannot be written, a running journal keeps its intact old file and retries later.
//
// It returns an error if the rename might be lost in a power cut, because appended entries would be lost with
// it. The journal then accepts no event until a rewrite succeeds.
func (j *Journal) rewriteLocked() error {
	content := make([]byte, 0, (len(j.acceptedEvents)+len(j.indexExpiredLocked())+3)*EntrySize)
	content = appendEntry(content, j.ownerKey(), neverExpires)
	if !j.completeSince.IsZero() {
		content = appendEntry(content, sinceKey, j.completeSince)
	}
	for _, all := range []map[Key]int64{j.indexExpiredLocked(), j.acceptedEvents} {
		for key, expires := range all {
			content = appendEntry(content, key, time.UnixMilli(expires))
		}
	}
	next, err := disk.Replace(j.path, content)
	if next == nil {
		if j.compactAt == 0 {
			return err
		}
		j.compactAt = j.size + minCompactSize
		return nil
	}
	if j.file != nil {
		j.file.Close() // the new file has all live entries
	}
	j.file, j.size, j.allocatedSize = next, int64(len(content)), 0
	j.restoreReserveLocked()
	if err != nil {
		j.compactAt = 0
		return err
	}
	j.compactAt = max(minCompactSize, 2*j.size)
	return nil
}

// compactLocked rewrites the file if it has reached compactAt.
func (j *Journal) compactLocked() error {
	if j.size < j.compactAt {
		return nil
	}
	return j.rewriteLocked()
}

// reopenJournal continues the journal in the file of the previous run, and reports whether that file can be opened.
func (j *Journal) reopenJournal() bool {
	if j.file != nil {
		return false // the file was replaced, but the rename is not durable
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
	j.file, j.allocatedSize = file, info.Size()
	j.restoreReserveLocked()
	j.compactAt = j.size + minCompactSize
	return true
}

// appendLocked writes content after the last complete entry. After an error it removes the content, so that a
// client can fire a refused event again, even after a crash.
func (j *Journal) appendLocked(content []byte, sync func(*os.File) error) error {
	j.restoreReserveLocked()
	_, err := j.file.WriteAt(content, j.size)
	if err == nil {
		err = sync(j.file)
	}
	if err != nil {
		if !disk.Erase(j.file, j.size, len(content)) {
			j.allocatedSize = 0
		}
		return err
	}
	j.size += int64(len(content))
	return nil
}

// restoreReserveLocked writes zeros after the last entry. If the disk is full, the file continues with the remainder.
func (j *Journal) restoreReserveLocked() {
	j.allocatedSize, _ = disk.Reserve(j.file, j.allocatedSize, j.size, reserveSize)
}

// ownerKey returns the key of the entry that identifies the journal's cluster.
func (j *Journal) ownerKey() Key { return Key(j.cluster[:16]) }

// Probe tests whether an entry can be written and synced. It writes an expired dummy entry, which the next
// real entry overwrites.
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
