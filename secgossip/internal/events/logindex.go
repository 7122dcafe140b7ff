package events

import (
	"bytes"
	"log/slog"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/secgossip/internal/wire"
)

// This file lets the node skip the obsolete beginning of the event log at startup. An event is obsolete if it
// has expired, the observer has acknowledged it, and SummaryFile lists it. Only members that were down still
// read such events.

const (
	// logIndexFile is the name of the state file that lists the obsolete parts of the log. The file is only a
	// cache. Without it, the node reads the whole log at startup.
	logIndexFile = "events.index"

	// maxLogIndexSize is the maximum size of logIndexFile in bytes. It allows 4,096 log files.
	maxLogIndexSize = 4096 * 64
)

// obsoletePart is the beginning of a log file in which all events are obsolete.
type obsoletePart struct {
	_          struct{} `cbor:",toarray"`
	Number     uint64   // number of the file
	FirstEntry []byte   // identifies the file, because numbers begin again after all files were removed
	Size       int64    // length of the part in bytes
	ExpiresAt  int64    // latest expiry time of its events, in Unix milliseconds
}

// readFirstEntry returns the length, checksum, kind and key of the first entry of a file.
func (l *log) readFirstEntry(f *logFile) ([]byte, error) {
	from := int64(len(logMagic) + len(l.cluster))
	return readPart(f.path, from, from+logEntryHeaderSize+17)
}

// markObsolete marks the expired files at the beginning of the log as obsolete, unless an event is unacknowledged.
// It reports whether an obsolete part has grown. The next saved summary must list all logged events.
func (l *log) markObsolete(now time.Time) (hasGrown bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.backlog.loggedBytes() > 0 {
		return false
	}
	for _, f := range l.files {
		if f.obsoletePart.Size == f.size {
			continue
		}
		if now.Before(f.expiresAt) {
			break // later files may acknowledge the events of this file
		}
		first, err := l.readFirstEntry(f)
		if err != nil {
			break
		}
		f.obsoletePart, hasGrown = obsoletePart{
			Number: f.number, FirstEntry: first, Size: f.size, ExpiresAt: f.expiresAt.UnixMilli(),
		}, true
	}
	return hasGrown
}

// listObsoleteParts returns the content for logIndexFile.
func (l *log) listObsoleteParts() (parts []obsoletePart) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.files {
		if f.obsoletePart.Size > 0 {
			parts = append(parts, f.obsoletePart)
		}
	}
	return parts
}

// restoreObsoletePart sets the obsolete part of f from the index, and reports whether it did. It ignores a
// part whose events have not expired, which happens if the clock was set back.
func (l *log) restoreObsoletePart(f *logFile, index []obsoletePart, now time.Time) bool {
	position := slices.IndexFunc(index, func(part obsoletePart) bool { return part.Number == f.number })
	if position < 0 || now.UnixMilli() < index[position].ExpiresAt {
		return false
	}
	if first, err := l.readFirstEntry(f); err != nil || !bytes.Equal(first, index[position].FirstEntry) {
		return false
	}
	f.obsoletePart, f.expiresAt = index[position], time.UnixMilli(index[position].ExpiresAt)
	return true
}

// loadLogIndex returns the content of logIndexFile, or nil if the file or the summary is unusable.
func (b *Bus) loadLogIndex() (index []obsoletePart) {
	b.savedLogIndex, _ = b.config.State.Read(logIndexFile, maxLogIndexSize) // nil after an error
	if !b.origins.hasRunBefore || cose.Unmarshal(b.savedLogIndex, &index) != nil {
		return nil
	}
	return index
}

// saveLogIndex writes logIndexFile if its content has changed. After an error, the older index stays correct.
func (b *Bus) saveLogIndex(index []obsoletePart) {
	content, err := cose.Marshal(index)
	if len(index) == 0 && b.savedLogIndex == nil || bytes.Equal(content, b.savedLogIndex) {
		return
	}
	if err == nil {
		err = b.config.State.Write(logIndexFile, content)
	}
	if err != nil {
		b.logger.Debug("cannot write the index of the event log", slog.Any("error", err))
		return
	}
	b.savedLogIndex = content
}

// isSummaryComplete reports whether the saved summary would list every event that the store has received.
func (s *store) isSummaryComplete() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range s.origins {
		if len(o.laterSequences)+len(o.unsavedExpiries) > 0 {
			return false
		}
	}
	return len(s.origins) <= wire.MaxFullSummaryEntries
}
