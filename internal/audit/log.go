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
	"github.com/secgossip/secgossip/internal/disk"
)

const (
	// maxFile is how large a file becomes before the next one begins, in bytes, and maxFiles
	// how many are kept: 64 MiB hold some 200,000 records.
	maxFile  = 1 << 20
	maxFiles = 64

	// maxQueued is how many records wait for the disk: seconds of the most that a host decides.
	maxQueued = 16384

	// writeInterval is how often they are written and synced. A crash loses what is younger.
	writeInterval = time.Second
)

// Config is what a Log needs.
type Config struct {
	Dir     string        // it may have other files too
	Signing crypto.Signer // the key of the node, for checkpoints
	Cluster [32]byte
	Now     func() time.Time
	OnWrite func(error) // told whether the latest records were written
}

// formerPrefix is before the names of the files that the node has written with its former keys.
const formerPrefix = "former-"

// archiveFiles makes files those of the former keys, in place of those that were.
func archiveFiles(dir string, names []string) error {
	older, err := filepath.Glob(filepath.Join(dir, formerPrefix+filePattern))
	for _, path := range older {
		err = errors.Join(err, os.Remove(path))
	}
	for _, name := range names {
		err = errors.Join(err, os.Rename(filepath.Join(dir, name), filepath.Join(dir, formerPrefix+name)))
	}
	return err
}

// Log writes records. Add never waits for the disk.
type Log struct {
	config Config

	wake        chan struct{} // holds a token when records wait
	mu          sync.Mutex
	queue       []Record
	lostRecords int // records for which there was no room
	head        Head

	// Only for the writer.
	isOpen bool     // the chain that is in the folder was found
	file   *os.File // nil: the next record begins one
	size   int64
}

// Head is the latest record of a chain.
type Head struct {
	Number uint64 `json:"number"`
	Hash   Hash   `json:"hash"`
}

// Open continues the chain in a folder. An incomplete record, left by a crash, is cut off. The error says why that
// cannot be done now: records wait, and it is tried again with each attempt to write them.
func Open(config Config) (*Log, error) {
	l := &Log{config: config, wake: make(chan struct{}, 1)}
	return l, l.open()
}

func (l *Log) open() error {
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
		// An earlier release was killed, or met a full disk, as it began the file.
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	if len(names) == 0 {
		l.isOpen = true
		return nil
	}
	path := filepath.Join(l.config.Dir, names[len(names)-1])
	if !isOwnFile(path, l.config) {
		// The node has other keys now, which do not vouch for what was before.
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
		// What is there stays, for Read to name. The chain goes on in another file.
		l.queue = slices.Insert(l.queue, 0, Record{
			Time: l.recordTime(), Action: "audit", Result: "damaged", Detail: "records before this one were not as they were written",
		})
	}
	return nil
}

// recordTime is the time for a record.
func (l *Log) recordTime() time.Time { return l.config.Now().UTC().Truncate(time.Millisecond) }

// Add appends a record. It sets Number and Time.
func (l *Log) Add(r Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.Time = l.recordTime()
	if len(l.queue) >= maxQueued {
		l.lostRecords++
		return
	}
	if l.lostRecords > 0 {
		l.queue = append(l.queue, Record{Time: r.Time, Action: "audit", Result: "lost", Detail: fmt.Sprintf("%d records that the disk did not take", l.lostRecords)})
		l.lostRecords = 0
	}
	l.queue = append(l.queue, r)
	select {
	case l.wake <- struct{}{}:
	default: // one token is enough
	}
}

// Head returns the latest record that is on disk.
func (l *Log) Head() Head {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.head
}

// Run writes records until ctx ends. Then Close writes the rest.
func (l *Log) Run(ctx context.Context) {
	var tick <-chan time.Time // nil: nothing waits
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
			err := l.write()
			l.config.OnWrite(err)
			if err != nil {
				tick = time.After(writeInterval) // what the disk did not take still waits
			}
		}
	}
}

// Close writes what waits. Run must have ended.
func (l *Log) Close() error {
	err := l.write()
	if l.file != nil {
		err = errors.Join(err, l.file.Close())
	}
	return err
}

// write writes and syncs what waits. What the disk does not take goes on waiting.
func (l *Log) write() error {
	if !l.isOpen {
		if err := l.open(); err != nil {
			return err
		}
	}
	l.mu.Lock()
	waiting, head := l.queue, l.head
	l.mu.Unlock()
	if len(waiting) == 0 {
		return nil
	}
	if l.file == nil || l.size >= maxFile {
		return l.beginFile(waiting, head)
	}
	text, head, err := appendRecords(nil, waiting, head)
	if err != nil {
		return err
	}
	if _, err = l.file.WriteAt(text, l.size); err == nil {
		err = l.file.Sync()
	}
	if err != nil {
		return errors.Join(err, l.file.Truncate(l.size)) // all of it is written again
	}
	l.markWritten(len(waiting), len(text), head)
	return nil
}

// markWritten notes that the first records that waited are on disk, up to head.
func (l *Log) markWritten(records, size int, head Head) {
	l.size += int64(size)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue, l.head = l.queue[records:], head
}

func appendRecords(text []byte, records []Record, head Head) ([]byte, Head, error) {
	var err error
	for _, r := range records {
		if text, head, err = appendRecord(text, r, head); err != nil {
			return nil, head, err
		}
	}
	return text, head, nil
}

// beginFile writes the next file, whole or not at all. Its first record signs the chain so far: older files may be
// gone when somebody reads it.
func (l *Log) beginFile(waiting []Record, before Head) error {
	signed, err := cose.Sign(l.config.Signing, cose.Context(label, l.config.Cluster), checkpoint(before))
	if err != nil {
		return err
	}
	first := Record{Time: l.recordTime(), Action: "checkpoint", Checkpoint: signed, PreviousHash: &before.Hash}
	text, head, err := appendRecords(nil, append([]Record{first}, waiting...), before)
	if err != nil {
		return err
	}
	file, err := disk.Replace(filepath.Join(l.config.Dir, fileName(before.Number+1)), text)
	if file == nil {
		return err
	}
	if l.file != nil {
		_ = l.file.Close() // what is in it was synced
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
