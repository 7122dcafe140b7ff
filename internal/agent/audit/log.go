package audit

import (
	"context"
	"crypto"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/cose"
	"github.com/secgossip/secgossip/internal/host/disk"
	"github.com/secgossip/secgossip/internal/limit/pace"
)

const (
	// maxFileSize is the size in bytes after which the log starts a new file. maxFiles is the number of files
	// that are kept. 64 MiB hold about 200,000 records.
	maxFileSize = 1 << 20
	maxFiles    = 64

	// maxQueued is the maximum number of records that wait for the disk. It covers several seconds at the
	// highest rate of a host.
	maxQueued = 16384

	// writeInterval is how often queued records are written and synced. A crash loses the queued records.
	writeInterval = time.Second
)

// Config configures a Log.
type Config struct {
	Dir        string        // directory of the log files; may contain other files
	SigningKey crypto.Signer // key of the node, which signs checkpoints
	Cluster    [32]byte
	OnWrite    func(error) // called by Run with the result of each write
}

// formerPrefix is the name prefix of the log files that the node wrote with its former key.
const formerPrefix = "former-"

// archiveFiles renames the named files with formerPrefix. It first removes the files that already have the prefix.
func archiveFiles(dir string, names []string) error {
	older, err := disk.ListMatching(dir, formerPrefix+filePattern)
	for _, name := range older {
		err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
	}
	for _, name := range names {
		err = errors.Join(err, os.Rename(filepath.Join(dir, name), filepath.Join(dir, formerPrefix+name)))
	}
	return err
}

// Log appends records to the hash chain in a directory. Add never waits for the disk.
type Log struct {
	config Config

	wake        chan struct{} // signals Run that records are queued
	mu          sync.Mutex
	queue       []Record
	lostRecords int // records dropped because the queue was full
	head        Head

	writeMu sync.Mutex // guards the files and the fields below
	isOpen  bool       // the end of the existing chain was found
	file    *os.File   // nil if the next write starts a new file
	size    int64
}

// Head identifies the latest record of a chain by its number and hash.
type Head struct {
	Number uint64 `json:"number"`
	Hash   Hash   `json:"hash"`
}

// Open returns a Log that continues the chain in config.Dir. It removes an incomplete record that a crash has left. The
// Log is usable even with an error: it queues records and tries to open the chain again before each write.
func Open(config Config) (*Log, error) {
	l := &Log{config: config, wake: make(chan struct{}, 1)}
	return l, l.openLogFile()
}

func (l *Log) openLogFile() error {
	names, err := listLogFiles(l.config.Dir)
	if err != nil {
		return err
	}
	var end fileEnd
	for ; len(names) > 0; names = names[:len(names)-1] {
		path := filepath.Join(l.config.Dir, names[len(names)-1])
		if end, err = scanFileEnd(path); err != nil {
			return err
		}
		if end.size > 0 {
			break
		}
		// Remove an empty file, which an earlier release left after a crash or a full disk.
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	if len(names) == 0 {
		l.isOpen = true
		return nil
	}
	path := filepath.Join(l.config.Dir, names[len(names)-1])
	if !hasCurrentKeyCheckpoint(end.firstRecord, l.config) {
		// The node has a new key, which cannot verify the checkpoints of the old chain.
		err := archiveFiles(l.config.Dir, names)
		l.isOpen = err == nil
		return err
	}
	var file *os.File
	if !end.isDamaged {
		if file, err = os.OpenFile(path, os.O_WRONLY, 0); err != nil {
			return err
		}
		if err := file.Truncate(end.size); err != nil {
			return errors.Join(err, file.Close())
		}
	}
	l.isOpen, l.file, l.size = true, file, end.size
	l.mu.Lock()
	defer l.mu.Unlock()
	l.head = end.head
	if end.isDamaged {
		// Keep the damaged file, so that Read can report it. The chain continues in a new file.
		l.queue = slices.Insert(l.queue, 0, Record{
			Time: recordTime(), Action: "audit", Result: "damaged",
			Detail: "records before this one were not as they were written",
		})
	}
	return nil
}

// recordTime returns the current time in UTC, in whole milliseconds.
func recordTime() time.Time { return time.Now().UTC().Truncate(time.Millisecond) }

// Add queues a record. The log sets Number and Time. If the queue is full, Add drops the record and later
// logs the number of dropped records.
func (l *Log) Add(r Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.Time = recordTime()
	if len(l.queue) >= maxQueued {
		l.lostRecords++
		return
	}
	if l.lostRecords > 0 {
		l.queue = append(l.queue, Record{
			Time: r.Time, Action: "audit", Result: "lost",
			Detail: fmt.Sprintf("%d records that could not be written to disk", l.lostRecords),
		})
		l.lostRecords = 0
	}
	l.queue = append(l.queue, r)
	pace.WakeLoop(l.wake)
}

// Head returns the latest record that is on disk.
func (l *Log) Head() Head {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.head
}

// Run writes queued records until ctx ends. Call Close afterwards to write the remaining records.
func (l *Log) Run(ctx context.Context) {
	var tick <-chan time.Time // nil while no write is scheduled
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.wake:
			if tick == nil {
				tick = time.After(writeInterval)
			}
		case <-tick:
			tick = nil
			err := l.Flush()
			l.config.OnWrite(err)
			if err != nil {
				tick = time.After(writeInterval) // the records are still queued, so retry
			}
		}
	}
}

// Close writes the queued records and closes the file. Run must have returned.
func (l *Log) Close() error {
	err := l.Flush()
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if l.file != nil {
		err = errors.Join(err, l.file.Close())
	}
	return err
}

// Flush writes and syncs the queued records. On an error they stay queued.
func (l *Log) Flush() error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if !l.isOpen {
		if err := l.openLogFile(); err != nil {
			return err
		}
	}
	l.mu.Lock()
	waiting, head := l.queue, l.head
	l.mu.Unlock()
	if len(waiting) == 0 {
		return nil
	}
	if l.file == nil || l.size >= maxFileSize {
		return l.beginFile(waiting, head)
	}
	text, head, err := encodeRecords(waiting, head)
	if err != nil {
		return err
	}
	if _, err = l.file.WriteAt(text, l.size); err == nil {
		err = l.file.Sync()
	}
	if err != nil {
		return errors.Join(err, l.file.Truncate(l.size)) // the next attempt writes the whole batch again
	}
	l.markWritten(len(waiting), len(text), head)
	return nil
}

// markWritten removes the first records from the queue after they were written, and advances the head.
func (l *Log) markWritten(records, size int, head Head) {
	l.size += int64(size)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue, l.head = l.queue[records:], head
	if len(l.queue) == 0 {
		l.queue = nil // release the written records
	}
}

// encodeRecords returns the lines of the records that follow head, and the new head.
func encodeRecords(records []Record, head Head) (text []byte, _ Head, err error) {
	for _, r := range records {
		if text, head, err = appendRecord(text, r, head); err != nil {
			return nil, head, err
		}
	}
	return text, head, nil
}

// beginFile atomically creates the next log file. Its first record is a signed checkpoint of the chain so
// far, so that the file can be verified after older files were removed.
func (l *Log) beginFile(waiting []Record, before Head) error {
	signed, err := cose.Sign(l.config.SigningKey,
		cose.Context(checkpointSignatureLabel, l.config.Cluster), encodeCheckpoint(before))
	if err != nil {
		return err
	}
	first := Record{Time: recordTime(), Action: "checkpoint", Checkpoint: signed, PreviousHash: &before.Hash}
	text, head, err := encodeRecords(append([]Record{first}, waiting...), before)
	if err != nil {
		return err
	}
	file, err := disk.Replace(filepath.Join(l.config.Dir, fileName(before.Number+1)), text)
	if file == nil {
		return err
	}
	if l.file != nil {
		_ = l.file.Close() // the content was already synced
	}
	l.file, l.size = file, 0
	l.markWritten(len(waiting), len(text), head)
	return errors.Join(err, l.removeOld())
}

func (l *Log) removeOld() error {
	names, err := listLogFiles(l.config.Dir)
	for ; err == nil && len(names) > maxFiles; names = names[1:] {
		err = os.Remove(filepath.Join(l.config.Dir, names[0]))
	}
	return err
}
