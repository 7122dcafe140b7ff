package runlog

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/secgossip/secgossip/internal/host/disk"
)

// FileName is the name of the file in its folder.
const FileName = "runs.journal"

// rewritePause is the minimum time between a failed rewrite and the next attempt, if the old file is still usable.
const rewritePause = 5 * time.Second

// droppedPayloadLife is how long the file may keep the lines with a payload that no record holds.
const droppedPayloadLife = 12 * time.Hour

// file appends the changed records. A line survives a kill at once, and a power cut after a sync.
type file struct {
	path   string
	handle *os.File // nil before the first sync, and after Close

	size          int64 // the end of the last line
	syncedSize    int64 // this much is known to be on disk
	junkEnd       int64 // the bytes from size up to here may not be zeros
	allocatedSize int64
	lineCount     int

	// isEarlier is true while the file has the format of an earlier release. See appendStartsLocked.
	isEarlier   bool
	writtenKeys map[entryKey]bool // the entries that this process has appended

	ration *ration // nil unless the disk is full, and the reserve is running out

	changedIDs      map[string]bool // records whose latest state is not written
	deferredIDs     map[string]bool // new records that are written when the disk has room again
	unwrittenStops  []Stop
	isHeaderChanged bool
	hasWriteError   bool // only a sync tries again

	needsRewrite bool
	nextRewrite  time.Time // see rewritePause
	eraseAt      time.Time // a rewrite must then erase the dropped payloads; zero if the file has none
	isUnusable   bool      // only a rewrite makes changes durable again
	isClosed     bool
}

func newFile(folder string) file {
	return file{
		path: filepath.Join(folder, FileName), changedIDs: make(map[string]bool), writtenKeys: make(map[entryKey]bool),
		deferredIDs: make(map[string]bool),
	}
}

// adoptContent prepares the next write for a file that was just read.
func (f *file) adoptContent(scan scanResult, fileSize int64) {
	f.size = scan.validSize
	f.junkEnd = scan.usedSize
	f.lineCount = scan.lineCount
	f.allocatedSize = fileSize
}

func (f *file) markChanged(id string) { f.changedIDs[id] = true }

// noteDroppedPayload schedules the rewrite that erases a payload.
func (f *file) noteDroppedPayload(payload []byte) {
	if len(payload) > 0 && f.eraseAt.IsZero() {
		f.eraseAt = time.Now().Add(droppedPayloadLife)
	}
}

// isEraseDue reports whether the next sync should rewrite the file because of noteDroppedPayload.
func (f *file) isEraseDue() bool { return !f.eraseAt.IsZero() && time.Now().After(f.eraseAt) }

// writeChanges appends the changed records of l, if the file is ready. An error surfaces at the next sync.
func (f *file) writeChanges(l *Log) {
	if f.handle != nil && !f.hasWriteError && !f.isUnusable && !f.isEarlier {
		_ = f.appendChanges(l)
	}
}

func (f *file) appendChanges(l *Log) error {
	if len(f.changedIDs)+len(f.unwrittenStops) == 0 && !f.isHeaderChanged {
		return nil
	}
	var lines []byte
	if f.isHeaderChanged {
		lines = appendLine(lines, f.syncedSize, line{Header: &l.header})
		f.lineCount++
	}
	for _, stop := range f.unwrittenStops {
		lines = appendLine(lines, f.syncedSize, line{Stop: &stop})
	}
	changed := make([]*entry, 0, len(f.changedIDs))
	for id := range f.changedIDs {
		changed = append(changed, l.records[id])
	}
	slices.SortFunc(changed, func(a, b *entry) int { return cmp.Compare(a.changeNumber, b.changeNumber) })
	for _, e := range changed {
		lines = appendLine(lines, f.syncedSize, line{Record: e.Record})
	}
	end := f.size + int64(len(lines))
	_, err := f.handle.WriteAt(append(lines, make([]byte, max(0, f.junkEnd-end))...), f.size)
	f.hasWriteError = err != nil
	if err != nil {
		// A complete line may have the start of a job that will not begin.
		_, _ = f.handle.WriteAt(make([]byte, len(lines)), f.size) // fails where the first write has failed
		return err
	}
	f.size = end
	f.lineCount += len(changed) + len(f.unwrittenStops)
	f.unwrittenStops = nil
	f.changedIDs = make(map[string]bool) // a map never shrinks
	f.isHeaderChanged = false
	return nil
}

// Sync stores all changes on disk. Concurrent calls share one sync. After an error, the next call tries again.
func (l *Log) Sync() error {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	handle, size, err := l.prepareSync()
	if err != nil || handle == nil {
		return err
	}
	err = disk.SyncData(handle)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.file.isUnusable = true // the kernel may have discarded the lines
		return err
	}
	l.file.syncedSize = size
	return nil
}

// prepareSync writes all changes. It returns the file and its size, or nil if nothing is left to sync.
func (l *Log) prepareSync() (handle *os.File, size int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := &l.file
	if f.isClosed {
		return nil, 0, os.ErrClosed
	}
	if err := l.loadLocked(); err != nil {
		return nil, 0, err
	}
	isWasteful := f.lineCount > 2*len(l.records)+MaxEnded
	if f.isUnusable || ((f.needsRewrite || isWasteful || f.isEraseDue()) && !time.Now().Before(f.nextRewrite)) {
		err := l.rewriteLocked()
		if err == nil || f.isUnusable || f.allocatedSize == 0 {
			return nil, 0, err
		}
		f.nextRewrite = time.Now().Add(rewritePause) // on a full disk, the changes may still fit into the old file
	}
	if err := f.open(); err != nil {
		return nil, 0, err
	}
	if err := l.appendLocked(); err != nil || f.size == f.syncedSize {
		return nil, 0, err
	}
	return f.handle, f.size, nil
}

// appendLocked writes the changes in the format of the file.
func (l *Log) appendLocked() error {
	if l.file.isEarlier {
		return l.appendStartsLocked()
	}
	if err := l.file.appendChanges(l); err != nil {
		return err
	}
	l.file.reserveSpace()
	return nil
}

func (f *file) open() error {
	if f.handle != nil {
		return nil
	}
	// A kill may have followed a rewrite, so a power cut could still restore the previous file.
	if err := disk.SyncFolder(filepath.Dir(f.path)); err != nil {
		return err
	}
	handle, err := os.OpenFile(f.path, os.O_WRONLY, 0)
	f.handle = handle
	return err
}

// rewriteLocked replaces the file with the header and the current records.
func (l *Log) rewriteLocked() error {
	l.header.Since = l.sinceLocked()
	content := appendLine(nil, 0, line{Header: &l.header})
	for _, stop := range l.listStopsLocked(0) {
		content = appendLine(content, int64(len(content)), line{Stop: &stop})
	}
	for _, e := range l.listLocked(func(r Record) bool { return r.IsQuery || r.isWorthWriting() }) {
		content = appendLine(content, int64(len(content)), line{Record: e.Record})
	}
	size := int64(len(content))
	handle, err := disk.Replace(l.file.path, content)
	if handle == nil {
		return err
	}
	l.file.handle.Close() // the new file has all records
	l.file = newFile(l.config.Folder)
	l.file.handle = handle
	l.file.adoptContent(scanResult{validSize: size, lineCount: len(l.records)}, size)
	l.file.syncedSize = size
	l.file.reserveSpace()
	if err != nil {
		l.file.isUnusable = true // a power cut could restore the previous file
		return err
	}
	l.removeEarlierFilesLocked()
	return nil
}

// Close stores the changes and closes the files. It writes nothing if Sync was never called.
func (l *Log) Close() error {
	l.mu.Lock()
	isOpen := l.file.handle != nil
	l.file.nextRewrite = time.Time{}
	l.mu.Unlock()
	var err error
	if isOpen {
		err = l.Sync()
		l.saveFailures(true)
	}
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file.isClosed = true
	if l.file.handle != nil {
		err = errors.Join(err, l.file.handle.Close())
		l.file.handle = nil
	}
	return err
}
