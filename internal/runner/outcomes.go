package runner

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/secgossip/secgossip/internal/disk"
	"github.com/secgossip/secgossip/internal/outcome"
)

// outcomeFile stores what handlers have done for events, so that a restart of the agent does not turn a failure into "no
// handler". It is a text file with a line for each change:
//
//	EVENT-ID WAITING RUNS FAILURES DROPPED REMOVED MISSED EXPIRES
//
// EXPIRES is in seconds since 1970. The last line of an event counts. The file outlasts a killed agent. It is not synced, so a
// power cut loses the changes of the last seconds. If the disk refuses a change, the change is written later.
type outcomeFile struct {
	path   string // empty: nothing is stored
	logger *slog.Logger

	mu        sync.Mutex
	file      *os.File // open for writing; nil before the first change
	lines     int
	unwritten []storedOutcome // the latest changes that the disk has refused, at most maxOutcomeLines
	retry     *time.Timer     // writes these changes; nil if there are none, and after close
}

// storedOutcome is a line of the file.
type storedOutcome struct {
	id      outcome.ID
	value   outcome.Outcome
	expires time.Time
}

const (
	// maxStoredOutcomes is the maximum number of events in the file after a start. It is that of a Book.
	maxStoredOutcomes = 4096

	// maxOutcomeLines is the number of lines after which the file is written again without old lines.
	maxOutcomeLines = 8 * maxStoredOutcomes

	// outcomeRetry is the pause between two attempts to write changes that the disk has refused.
	outcomeRetry = 5 * time.Second
)

func (s storedOutcome) appendLine(to []byte) []byte {
	o := s.value
	return fmt.Appendf(to, "%x %d %d %d %d %d %d %d\n", s.id, o.Waiting, o.Runs, o.Failures, o.Dropped, o.Removed, o.Missed, s.expires.Unix())
}

func parseOutcomeLine(line []byte) (s storedOutcome, err error) {
	var id []byte
	var expires int64
	o := &s.value
	if _, err = fmt.Sscanf(string(line), "%x %d %d %d %d %d %d %d", &id, &o.Waiting, &o.Runs, &o.Failures, &o.Dropped, &o.Removed, &o.Missed, &expires); err != nil {
		return s, err
	}
	if len(id) != len(s.id) {
		return s, fmt.Errorf("event id %s", hex.EncodeToString(id))
	}
	s.id, s.expires = outcome.ID(id), time.Unix(expires, 0)
	return s, nil
}

// read returns the latest outcomes, the oldest first. It omits damaged lines: a crash may have cut one short.
func (f *outcomeFile) read() ([]storedOutcome, error) {
	if f.path == "" {
		return nil, nil
	}
	content, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var all []storedOutcome
	known := make(map[outcome.ID]bool)
	lines := bytes.Split(content, []byte("\n"))
	for _, line := range slices.Backward(lines) {
		one, err := parseOutcomeLine(line)
		if err == nil && !known[one.id] && len(all) < maxStoredOutcomes {
			known[one.id] = true
			all = append(all, one)
		}
	}
	slices.Reverse(all)
	return all, nil
}

// add writes a change. If the disk refuses the change, add keeps it for the next attempt.
func (f *outcomeFile) add(change storedOutcome) {
	if f.path == "" {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.unwritten) > 0 {
		f.unwritten = append(f.unwritten[max(0, len(f.unwritten)+1-maxOutcomeLines):], change)
		return
	}
	if err := f.writeLocked(change); err != nil {
		f.logger.Warn("cannot store the results of handlers: the agent retries", "file", f.path, "error", err)
		f.unwritten, f.retry = []storedOutcome{change}, time.AfterFunc(outcomeRetry, f.retryUnwritten)
	}
}

func (f *outcomeFile) writeLocked(change storedOutcome) error {
	if f.file == nil || f.lines >= maxOutcomeLines {
		return f.rewriteLocked(change)
	}
	f.lines++
	_, err := f.file.Write(change.appendLine(nil))
	return err
}

// retryUnwritten writes the changes that the disk has refused, or schedules another attempt.
func (f *outcomeFile) retryUnwritten() {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.retry == nil: // closed meanwhile
	case f.rewriteLocked(f.unwritten...) != nil:
		f.retry.Reset(outcomeRetry)
	default:
		f.unwritten, f.retry = nil, nil
	}
}

// rewriteLocked replaces the file by a file without old or incomplete lines, and with further changes.
func (f *outcomeFile) rewriteLocked(changes ...storedOutcome) error {
	all, err := f.read()
	if err != nil {
		return err
	}
	all = append(all, changes...)
	var content []byte
	for _, one := range all {
		content = one.appendLine(content)
	}
	file, err := disk.Replace(f.path, content)
	if file == nil {
		return err
	}
	f.closeLocked()
	f.file, f.lines = file, len(all)
	return nil
}

// close makes a last attempt to write the changes that the disk has refused, and closes the file.
func (f *outcomeFile) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.retry != nil {
		f.retry.Stop()
		if err := f.rewriteLocked(f.unwritten...); err != nil {
			f.logger.Warn("cannot store the results of handlers: they are lost", "file", f.path, "count", len(f.unwritten), "error", err)
		}
		f.unwritten, f.retry = nil, nil
	}
	f.closeLocked()
}

func (f *outcomeFile) closeLocked() {
	if f.file != nil {
		f.file.Close() // the file is never synced, so there is no error to report
		f.file = nil
	}
}
